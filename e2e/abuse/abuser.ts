/**
 * Runs one load in a process of its own, so that its work is not taken for the stores':
 * `abuser.ts NAME TARGET_AS_JSON`.
 */
import { LOADS, type Target } from "./loads.js";

const [name = "", target = ""] = process.argv.slice(2);
const load = Object.hasOwn(LOADS, name) ? LOADS[name] : undefined;
if (load === undefined) throw new Error(`there is no load "${name}", only: ${Object.keys(LOADS).join("; ")}`);
console.log("begins");
await load(JSON.parse(target) as Target);
process.exit(0);
