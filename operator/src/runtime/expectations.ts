/** Read-your-writes for informer caches, like the ReplicaSet controller's expectations. */
import { RheaError, type Clock, type Logger } from "@rhea/common";
import { objectKey, type InformerView, type KubeObject, type Resource } from "../kube/index.js";

const TIMEOUT_MS = 10_000;
const RECHECK_MS = 500;

/** Whether a reconcile may trust the caches. `waiting`: requeue after `retryAfterMs`, unless a change comes first. */
export type CacheState =
  | { readonly kind: "satisfied" }
  | { readonly kind: "waiting"; readonly what: string; readonly retryAfterMs: number };

interface Write {
  readonly resource: Resource<KubeObject>;
  readonly object: KubeObject;
  readonly outcome: "written" | "deleted";
  readonly atMs: number;
  isRelisting: boolean;
}

/**
 * Tracks the operator's writes by reconcile key until the caches reflect them. A reconcile checks `satisfied` first: on
 * an older cache it would repeat a write, or miss an object that it just created.
 */
export class Expectations {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Key -> writes by kind and name; a later write of an object takes the place of an earlier one. */
  readonly #writes = new Map<string, Map<string, Write>>();

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Remembers a write: the object as the API server answered with it, or the one that was deleted. Call it right after
   * each write. Leave out objects of a cached kind that lie outside the cache's namespace or label selector: each can
   * stall the key until a relist.
   */
  observeWrite(key: string, resource: Resource<KubeObject>, object: KubeObject, outcome: Write["outcome"]): void {
    const own = this.#writes.getOrInsert(key, new Map<string, Write>());
    const atMs = this.#clock.monotonicMs();
    own.set(idOf(resource, objectKey(object)), { resource, object, outcome, atMs, isRelisting: false });
  }

  /**
   * Checks the writes of `key` against the caches. A write that is not observed within 10 s forces a relist, which
   * satisfies it whatever became of the object.
   */
  satisfied(key: string, views: readonly InformerView<KubeObject>[]): CacheState {
    const own = this.#writes.get(key);
    if (own === undefined) return { kind: "satisfied" };
    const now = this.#clock.monotonicMs();
    let state: CacheState = { kind: "satisfied" };
    for (const [id, write] of own) {
      const view = views.find(({ resource }) => sameResource(resource, write.resource));
      if (view === undefined || isObserved(write, view)) {
        own.delete(id);
        continue;
      }
      const leftMs = write.atMs + TIMEOUT_MS - now;
      if (leftMs <= 0 && !write.isRelisting) this.#relist(key, id, write, view);
      state = { kind: "waiting", what: id, retryAfterMs: Math.max(RECHECK_MS, leftMs) };
    }
    if (own.size === 0) this.#writes.delete(key);
    return state;
  }

  /** Forgets a key that is no longer reconciled. */
  forget(key: string): void {
    this.#writes.delete(key);
  }

  #relist(key: string, id: string, write: Write, view: InformerView<KubeObject>): void {
    write.isRelisting = true;
    const waitedMs = this.#clock.monotonicMs() - write.atMs;
    this.#logger.log("warn", "the cache has not caught up with our write: relisting", { key, object: id, waitedMs });
    view.relist().then(
      () => {
        const own = this.#writes.get(key);
        if (own?.get(id) === write) own.delete(id);
      },
      (thrown: unknown) => {
        write.isRelisting = false;
        this.#logger.log("debug", "relist failed", { error: RheaError.from(thrown).message });
      },
    );
  }
}

function isObserved(write: Write, view: InformerView<KubeObject>): boolean {
  if (!view.hasSynced) return false;
  const { uid, resourceVersion = "" } = write.object.metadata ?? {};
  const cached = view.store.get(objectKey(write.object))?.metadata;
  if (write.outcome === "deleted") {
    const isAnother = uid !== undefined && cached?.uid !== uid;
    return cached === undefined || isAnother || cached.deletionTimestamp !== undefined;
  }
  // The cache's own resource version counts too, because another client may have deleted the object since.
  return [cached?.resourceVersion, view.resourceVersion].some(
    (version) => version !== undefined && isAtLeast(version, resourceVersion),
  );
}

/** Compares resource versions, which are decimal numbers of any length (KEP-5504). Others count only when equal. */
function isAtLeast(version: string, wanted: string): boolean {
  if (version === wanted) return true;
  if (!/^[1-9]\d*$/.test(version) || !/^[1-9]\d*$/.test(wanted)) return false;
  return version.length === wanted.length ? version > wanted : version.length > wanted.length;
}

function sameResource(one: Resource<KubeObject>, other: Resource<KubeObject>): boolean {
  return one.group === other.group && one.plural === other.plural;
}

function idOf(resource: Resource<KubeObject>, name: string): string {
  return `${resource.plural}${resource.group === "" ? "" : `.${resource.group}`} ${name}`;
}
