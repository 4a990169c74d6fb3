import type { ObjectStore } from "@rhea/backup";
import { RheaError, sleep, type Scheduler } from "@rhea/common";
import type { SimContext } from "../world/context.js";

interface FaultyStoreOptions {
  /** That of the calling process. */
  readonly scheduler: Scheduler;
  /** The share of calls that fail. Half of those take effect all the same. From 2 on, no call arrives. */
  readonly failureRatio: () => number;
  readonly onRequest?: (method: string, name: string) => void;
}

/** An object store behind a slow and unreliable network. */
export function faultyStore(
  { random, count }: SimContext,
  store: ObjectStore,
  { scheduler, failureRatio, onRequest }: FaultyStoreOptions,
): ObjectStore {
  const networkHop = async (): Promise<void> => {
    await sleep(scheduler, random.between(1, 10));
    if (!random.chance(failureRatio() / 2)) return;
    count("storageFailure");
    throw new RheaError("UNAVAILABLE", "the bucket is unreachable");
  };
  const call = async <T>(method: string, name: string, work: () => Promise<T>): Promise<T> => {
    onRequest?.(method, name);
    await networkHop();
    const result = await work();
    await networkHop();
    return result;
  };
  return {
    location: store.location,
    put: (name, body) => call("put", name, () => store.put(name, body)),
    get: (name) => call("get", name, () => store.get(name)),
    delete: (name) => call("delete", name, () => store.delete(name)),
    async *list(prefix) {
      onRequest?.("list", prefix);
      await networkHop();
      yield* store.list(prefix);
    },
  };
}
