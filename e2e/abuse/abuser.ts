/** Runs one load in a process of its own, so that its work is not taken for the stores': `abuser.ts NAME TARGET_AS_JSON`. */
import { LOADS, type Target } from "./loads.js";

const [name = "", target = ""] = process.argv.slice(2);
console.log("begins");
await LOADS[name]?.(JSON.parse(target) as Target);
process.exit(0);
