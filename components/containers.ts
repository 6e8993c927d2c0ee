// `preview --against` loads this file from each revision of the code, so it must stay at this path.
export { containerArgs } from "../src/plan/containerArgs.ts";
