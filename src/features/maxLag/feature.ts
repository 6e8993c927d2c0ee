import * as v from "valibot";
import { change, difference } from "../../model/change.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { formatNumber, parseNumber } from "../../model/keys/parameters.ts";
import type { Section } from "../../model/keys/section.ts";

const keys = {
  maxLag: {
    text: "A standby whose replay is further behind the primary than this is taken out of the read-only ports until it has caught up. Its open sessions are closed after another 10 s.",
    schema: v.pipe(
      v.string("is not text with a unit"),
      v.regex(/^\d+ *(?:s|min|h)$/, "is not a whole number with a unit"),
      v.transform((text) => parseNumber(text, "s")!),
      v.minValue(2, "is too short: the lag is measured once a second"),
      v.maxValue(86_400, "is too long"),
      v.description("2s to 24h (units s, min, h): 30s"),
    ),
    otherwise: "no limit",
  },
} satisfies Keys;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    /** In seconds; undefined for no limit. */
    readonly maxLag?: number;
  }
}

export const formatMaxLag = ({ maxLag }: Pick<ClusterSpec, "maxLag">) => maxLag && formatNumber(maxLag, "s");

/** Keeps read-only clients off lagging standbys. Each standby measures its own lag, and reports it to the proxies as its role. */
export const maxLag: Feature = {
  keys,
  read(root: Section<typeof keys>) {
    const seconds = root.read("maxLag");
    return seconds === undefined ? {} : { maxLag: seconds };
  },
  edits({ spec: old }, { spec }) {
    const danger = !old.maxLag && "while all standbys lag, the read-only ports serve no client";
    return change("reload", difference("maxLag", formatMaxLag(old), formatMaxLag(spec)), [], danger);
  },
};
