import { RheaError, type Scheduler } from "@rhea/common";
import { listFolders } from "../objects/object-store.js";
import type { Repository } from "../repository/restore-point.js";

/** Stops waiting after `limitMs`, or with the reason of `signal`. The work goes on. */
export function within<T>(
  scheduler: Scheduler,
  limitMs: number,
  work: Promise<T>,
  late: () => RheaError,
  signal?: AbortSignal,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = scheduler.setTimer(Math.max(0, limitMs), () => reject(late()));
    const cancel = (): void => reject(RheaError.from(signal?.reason));
    if (signal?.aborted === true) cancel();
    signal?.addEventListener("abort", cancel);
    void work.then(resolve, reject).finally(() => {
      timer.cancel();
      signal?.removeEventListener("abort", cancel);
    });
  });
}

/**
 * Once `signal` is aborted, requests fail with CANCELLED. That ends a copy, a verification or retention at its next
 * object.
 */
export function cancellable({ store, codec }: Repository, signal: AbortSignal | undefined): Repository {
  const checked = () => {
    if (signal?.aborted === true) throw new RheaError("CANCELLED", "the backup was interrupted");
    return store;
  };
  return {
    codec,
    store: {
      location: store.location,
      put: async (name, body) => checked().put(name, body),
      get: async (name) => checked().get(name),
      list: (prefix) => checked().list(prefix),
      folders: async (parent) => listFolders(checked(), parent),
      usesInodes: store.usesInodes,
      delete: async (name) => checked().delete(name),
      keepsDeletedVersions: () => store.keepsDeletedVersions?.() ?? false,
    },
  };
}
