import { isRefusal, type ObjectStore } from "./object-store.js";

/**
 * A put that can be repeated on a write-once store. If an earlier attempt took effect but its response was lost, such
 * a store refuses the retry. That counts as success if `isSame` accepts what is stored.
 */
export async function createObject(
  store: ObjectStore,
  name: string,
  body: Uint8Array,
  isSame: (stored: Buffer) => Promise<boolean> | boolean = (stored) => stored.equals(body),
): Promise<void> {
  try {
    await store.put(name, body);
  } catch (thrown) {
    // If reading fails too, the put's error is the one to report.
    const stored = isRefusal(thrown) ? await store.get(name).catch(() => undefined) : undefined;
    if (stored === undefined || !(await isSame(stored))) throw thrown;
  }
}
