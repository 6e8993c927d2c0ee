import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { type Rows, readRows } from "../../observe/rows.ts";
import { ensureSlots } from "./ensure.ts";
import { examinePublications, type PublicationState, pgoutputSlots, publicationStateQuery } from "./publications.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    readonly publications?: readonly Rows<PublicationState>[];
  }
}

export const slots: RuntimeFeature = {
  async observe(plan, servers) {
    const databases = pgoutputSlots(plan).map(({ database }) => database);
    return { publications: await readRows<PublicationState>(plan, await servers, databases, publicationStateQuery) };
  },
  examine: examinePublications,
  reconcile: async (primary, repair) => {
    if (primary.servesClients) await ensureSlots(primary, repair);
  },
};
