import { RheaError } from "../errors.js";

/** As in scripts/node-version.mjs, which runs before any build. */
const OLDEST_NODE = "26.10";

/** Throws VERSION_UNSUPPORTED on a Node that is too old. npm installs a library there with only a warning. */
export function requireNode(version: string = process.versions.node): void {
  const [major = 0, minor = 0] = version.split(".").map(Number);
  const [oldestMajor = 0, oldestMinor = 0] = OLDEST_NODE.split(".").map(Number);
  if ((major - oldestMajor || minor - oldestMinor) < 0)
    throw new RheaError("VERSION_UNSUPPORTED", `Rhea needs Node.js ${OLDEST_NODE} or later, and this is ${version}.`);
}
