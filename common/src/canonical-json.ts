const { isRawJSON } = JSON as JSON & { isRawJSON: (value: unknown) => boolean };

/** JSON text with the fields of every object in one order, so that equal values give equal text. */
export function canonicalJson(json: unknown): string {
  return JSON.stringify(json, (_, value: unknown) =>
    typeof value === "object" && value !== null && !Array.isArray(value) && !isRawJSON(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value,
  );
}
