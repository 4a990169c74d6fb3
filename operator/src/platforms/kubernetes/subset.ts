/**
 * Whether a live object has every field of the desired one, so that no write is needed. Extra fields, such as server
 * defaults, are ignored. Lists must match in order and length, except owner references and ports, which match by key.
 */
export function isSubset(wanted: unknown, live: unknown): boolean {
  if (wanted === undefined) return true;
  if (Array.isArray(wanted)) {
    const items: readonly unknown[] = wanted;
    if (!Array.isArray(live)) return items.length === 0 && live === undefined;
    const actual: readonly unknown[] = live;
    const keyed = items.length > 0 && items.every((item) => keyOf(item) !== undefined);
    if (keyed)
      return items.every((item) =>
        isSubset(
          item,
          actual.find((other) => keyOf(other) === keyOf(item)),
        ),
      );
    return items.length === actual.length && items.every((item, index) => isSubset(item, actual[index]));
  }
  if (typeof wanted === "object" && wanted !== null) {
    const entries = Object.entries(wanted);
    if (live === undefined) return entries.every(([, value]) => isSubset(value, undefined));
    if (typeof live !== "object" || live === null) return false;
    return entries.every(([key, value]) => {
      const actual = (live as Readonly<Record<string, unknown>>)[key];
      return isSubset(value, actual) && (!EXACT.has(key) || isSubset(actual, value));
    });
  }
  return wanted === live;
}

/** Selectors must match exactly: an extra label selects other pods. */
const EXACT: ReadonlySet<string> = new Set(["selector", "namespaceSelector", "matchLabels"]);

/** Owner references and ports are lists to which others may add. */
function keyOf(item: unknown): string | undefined {
  if (typeof item !== "object" || item === null) return undefined;
  const { uid, name, port } = item as { readonly uid?: unknown; readonly name?: unknown; readonly port?: unknown };
  if (typeof uid === "string") return uid;
  return typeof port === "number" && typeof name === "string" ? name : undefined;
}
