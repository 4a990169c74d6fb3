/** The `code` of an error from Node, such as ENOENT, or the empty string. */
export function systemErrorCode(thrown: unknown): string {
  return thrown instanceof Error && "code" in thrown && typeof thrown.code === "string" ? thrown.code : "";
}
