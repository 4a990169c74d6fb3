// Any Node must be able to run this file.

/** The oldest Node that CI tests, which is the image's. Every package's `engines` names it too. */
export const OLDEST_NODE = "26.10";

/**
 * Returns the sentence that refuses a Node that is too old.
 *
 * @param {string} version as `process.versions.node` has it
 * @returns {string | undefined}
 */
export function nodeRefusal(version) {
  const [major = 0, minor = 0] = version.split(".").map(Number);
  const [oldestMajor = 0, oldestMinor = 0] = OLDEST_NODE.split(".").map(Number);
  if ((major - oldestMajor || minor - oldestMinor) >= 0) return undefined;
  return `Rhea needs Node.js ${OLDEST_NODE} or later, and this is ${version}.`;
}
