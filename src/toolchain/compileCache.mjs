import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The root folder of this code: the git clone, or the installed package. */
export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const index = root.lastIndexOf("/node_modules/");

/** The node_modules folder of a clone, or the one that this package is installed in. */
export const modules = index < 0 ? join(root, "node_modules") : root.slice(0, index + "/node_modules".length);

/** Node's compile cache, which makes each start 0.1 s faster. Inside node_modules, so that both are deleted together. */
export const compileCache = join(modules, ".cache", "node-compile");
