import { editGuard, type Guards, refuseIf } from "../../cluster/guard.ts";
import { checkExtensionRemoval } from "./extensionsInUse.ts";
import { checkLocaleChange } from "./localeEdits.ts";

export const databaseGuards: Guards = {
  edit: [
    editGuard("whether a removed extension is still in use", async ({ applied, spec, connections }) =>
      refuseIf(await checkExtensionRemoval(applied, spec, connections)),
    ),
    editGuard("whether a database exists with another locale", async ({ applied, spec, connections }) =>
      refuseIf(await checkLocaleChange(applied, spec, connections)),
    ),
  ],
};
