/**
 * Omits undefined fields, for optional properties under `exactOptionalPropertyTypes`. It must keep the order of the
 * fields, because some results are hashed as JSON (backup/jobs.ts).
 */
export function defined<T extends object>(fields: T): { [Key in keyof T]?: Exclude<T[Key], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as never;
}
