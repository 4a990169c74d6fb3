import { RheaError } from "@rhea/common";

/**
 * Refuses a name that could leave the repository, since names are also read from manifests. Throws INVALID_ARGUMENT.
 */
export function checkObjectName(name: string): void {
  if (name.split("/").every((part) => !["", ".", ".."].includes(part)) && !/[\\\p{Cc}]/u.test(name)) return;
  throw new RheaError(
    "INVALID_ARGUMENT",
    `${JSON.stringify(name)} is not an object name: expected a relative path without empty, "." or ".." parts, backslashes or control characters`,
  );
}

/** S3's order: by UTF-8 bytes. */
export function compareObjectNames(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
