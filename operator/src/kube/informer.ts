/**
 * A list-and-watch cache of one kind, like client-go's informer. client-node's ListWatch stops at any error other than
 * 410, reconnects without backoff, and cannot be made to relist, which expectations need. This one also runs on the
 * simulator's clock.
 */
import { RheaError, backoffMs, type Clock, type Logger, type Rng, type Scheduler } from "@rhea/common";
import type { KubeClient, KubePage, Selection } from "./client.js";
import { delay } from "./http.js";
import { isGone } from "./kube-error.js";
import { objectKey, type KubeObject } from "./objects.js";
import type { Resource } from "./resources.js";
import type { WatchEvent } from "./watch-stream.js";

const BACKOFF = { firstMs: 800, maxMs: 30_000 };
/**
 * A watch that ends sooner than this without an event counts as a failure: an API server or proxy that closes at once.
 */
const SHORT_WATCH_MS = 1_000;
/** Consecutive failures after which the resource version is no longer trusted. */
const FAILURES_BEFORE_RELIST = 3;
/** An idle watch is restarted after this long. Bookmarks come about once a minute. */
const IDLE_TIMEOUT_MS = 180_000;
const MIN_WATCH_SECONDS = 300;

/** A change that has been applied to the cache. */
export interface Change<T extends KubeObject> {
  readonly kind: "added" | "updated" | "deleted";
  /** `namespace/name`, or `name`. */
  readonly key: string;
  /** The object now; for `deleted` the last that was seen. */
  readonly object: T;
  readonly previous?: T;
}

/** Counts since the start, for metrics. The informer keeps updating the same object. */
export interface InformerCounters {
  readonly lists: number;
  readonly watches: number;
  /** Lists and watches that failed. */
  readonly failures: number;
  readonly events: number;
}

/** The read side, for reconcilers. */
export interface InformerView<T extends KubeObject> {
  readonly resource: Resource<T>;
  /** Objects by `namespace/name` (`name` for cluster-wide kinds). Never changed in place: an update is a new object. */
  readonly store: ReadonlyMap<string, T>;
  /** Version up to which the store shows every change; empty before the first list. */
  readonly resourceVersion: string;
  /** Whether a first whole list is in the store. */
  readonly hasSynced: boolean;
  /** Forces a relist. Resolves once a list started after this call is in the store; rejects if the informer closes. */
  relist(): Promise<void>;
}

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: RheaError) => void;
}

export interface InformerOptions<T extends KubeObject> extends Selection {
  readonly client: Pick<KubeClient, "list" | "watch">;
  readonly resource: Resource<T>;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  readonly logger: Logger;
  /** Called for each change, in order, on the loop of the informer: put a key into a queue and return. */
  readonly onChange?: ((change: Change<T>) => void) | undefined;
}

/**
 * Lists, then watches. An ended watch resumes from the last resource version, after a jittered backoff of 0.8..30 s if
 * it failed. It relists after a 410, an idle timeout or three consecutive failures. An object missing from a relist is
 * reported as deleted, and one with a new uid as deleted and added.
 */
export class Informer<T extends KubeObject> implements InformerView<T> {
  readonly resource: Resource<T>;
  readonly #options: InformerOptions<T>;
  readonly #store = new Map<string, T>();
  readonly #counters = { lists: 0, watches: 0, failures: 0, events: 0 };
  readonly #closing = new AbortController();
  #running: Promise<void> | undefined;
  #hasSynced = false;
  /** The store reflects every change up to this version, so the next watch resumes from it. */
  #resourceVersion = "";
  #consecutiveFailures = 0;
  #wasForbidden = false;
  /** Aborts the current watch or backoff. */
  #interrupt = new AbortController();
  #wantsRelist = true;
  #syncWaiters: Waiter[] = [];
  /** Callers of `relist` whose list has not started yet. Invariant: if there are any, `#wantsRelist` is true. */
  #relistWaiters: Waiter[] = [];
  readonly #selection: Selection;

  constructor(options: InformerOptions<T>) {
    this.resource = options.resource;
    this.#options = options;
    this.#selection = { namespace: options.namespace, labelSelector: options.labelSelector };
  }

  /** Starts listing; the API server need not be there yet. */
  start(): void {
    this.#running ??= this.#run();
  }

  /** Resolves after the first whole list. Rejects with SHUTTING_DOWN when the informer closes before. */
  synced(): Promise<void> {
    return this.#hasSynced ? Promise.resolve() : this.#waitIn(this.#syncWaiters);
  }

  get counters(): InformerCounters {
    return this.#counters;
  }

  /** Stops. The store stays readable. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#interrupt.abort();
    for (const waiter of [...this.#syncWaiters, ...this.#relistWaiters]) waiter.reject(this.#closedError());
    this.#syncWaiters = [];
    this.#relistWaiters = [];
    await this.#running;
  }

  get store(): ReadonlyMap<string, T> {
    return this.#store;
  }

  get resourceVersion(): string {
    return this.#resourceVersion;
  }

  get hasSynced(): boolean {
    return this.#hasSynced;
  }

  relist(): Promise<void> {
    const listed = this.#waitIn(this.#relistWaiters);
    this.#wantsRelist = true;
    this.#interrupt.abort();
    return listed;
  }

  #notify(change: Change<T>): void {
    try {
      this.#options.onChange?.(change);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      this.#options.logger.log("error", "informer: a listener failed", {
        kind: this.resource.kind,
        key: change.key,
        error: error.message,
      });
    }
  }

  #put(object: T): void {
    const key = objectKey(object);
    const previous = this.#store.get(key);
    if (previous !== undefined && previous.metadata?.uid !== object.metadata?.uid) {
      this.#remove(previous);
      this.#put(object);
      return;
    }
    if (previous?.metadata?.resourceVersion === object.metadata?.resourceVersion && previous !== undefined) return;
    this.#store.set(key, object);
    this.#notify(previous === undefined ? { kind: "added", key, object } : { kind: "updated", key, object, previous });
  }

  #remove(object: T): void {
    const key = objectKey(object);
    const previous = this.#store.get(key);
    if (previous === undefined) return;
    this.#store.delete(key);
    this.#notify({ kind: "deleted", key, object, previous });
  }

  #replaceAll(page: KubePage<T>): void {
    const present = new Set(page.items.map(objectKey));
    for (const [key, object] of [...this.#store]) if (!present.has(key)) this.#remove(object);
    for (const object of page.items) this.#put(object);
    this.#resourceVersion = page.resourceVersion;
    this.#hasSynced = true;
  }

  async #list(): Promise<void> {
    // A relist requested during this list needs another one.
    const served = this.#relistWaiters;
    this.#relistWaiters = [];
    this.#wantsRelist = false;
    this.#counters.lists += 1;
    try {
      this.#replaceAll(
        await this.#options.client.list(this.resource, { ...this.#selection, signal: this.#closing.signal }),
      );
    } catch (error) {
      this.#wantsRelist = true;
      this.#relistWaiters = [...served, ...this.#relistWaiters];
      throw error;
    }
    for (const waiter of [...served, ...this.#syncWaiters]) waiter.resolve();
    this.#syncWaiters = [];
  }

  #applyEvent(event: WatchEvent<T>): void {
    this.#counters.events += 1;
    this.#resourceVersion = event.object.metadata?.resourceVersion ?? this.#resourceVersion;
    if (event.type === "DELETED") this.#remove(event.object);
    else if (event.type !== "BOOKMARK") this.#put(event.object);
  }

  async #watch(): Promise<void> {
    const { clock, client, resource, rng } = this.#options;
    const startedAt = clock.monotonicMs();
    let events = 0;
    this.#counters.watches += 1;
    const stream = client.watch(resource, {
      ...this.#selection,
      resourceVersion: this.#resourceVersion,
      // Random, so that watches do not end all at once.
      timeoutSeconds: MIN_WATCH_SECONDS + rng.int(MIN_WATCH_SECONDS + 1),
      idleTimeoutMs: IDLE_TIMEOUT_MS,
      signal: this.#interrupt.signal,
    });
    for await (const event of stream) {
      this.#applyEvent(event);
      events += 1;
      this.#consecutiveFailures = 0;
    }
    if (clock.monotonicMs() - startedAt >= SHORT_WATCH_MS) return;
    if (events === 0) throw new RheaError("KUBE_API", `watch of ${resource.plural}: closed at once, without an event`);
    await this.#wait(BACKOFF.firstMs);
  }

  async #listAndWatch(): Promise<void> {
    try {
      if (this.#wantsRelist) await this.#list();
      // Only a successful watch resets the failure count: lists may work while watches fail.
      await this.#watch();
      this.#consecutiveFailures = 0;
    } catch (thrown) {
      if (this.#closing.signal.aborted || this.#interrupt.signal.aborted) return;
      const error = RheaError.from(thrown);
      this.#counters.failures += 1;
      this.#consecutiveFailures += 1;
      // After an idle timeout, resuming would replay minutes of stale states to the listeners.
      const wasIdle = error.code === "DEADLINE_EXCEEDED";
      if (isGone(error) || wasIdle || this.#consecutiveFailures % FAILURES_BEFORE_RELIST === 0)
        this.#wantsRelist = true;
      // A denial lasts until somebody acts, as after the deletion of a watched namespace.
      const isRepeated = error.code === "KUBE_FORBIDDEN" && this.#wasForbidden && this.#consecutiveFailures > 1;
      this.#wasForbidden = error.code === "KUBE_FORBIDDEN";
      this.#options.logger.log(isRepeated ? "debug" : "warn", "informer: list or watch failed", {
        kind: this.resource.kind,
        code: error.code,
        error: error.message,
        inRow: this.#consecutiveFailures,
      });
      await this.#backOff(error);
    }
  }

  async #backOff(error: RheaError): Promise<void> {
    // An expired version is no sign of trouble the first time.
    if (isGone(error) && this.#consecutiveFailures === 1) return;
    const delayMs = backoffMs(BACKOFF, this.#consecutiveFailures - 1, this.#options.rng);
    const waitMs = Math.max(error.details.retryAfterMs ?? 0, delayMs);
    await this.#wait(waitMs);
  }

  async #wait(waitMs: number): Promise<void> {
    try {
      await delay(this.#options.scheduler, waitMs, this.#interrupt.signal);
    } catch {
      // Interrupted by close() or relist(), which the loop handles.
    }
  }

  async #run(): Promise<void> {
    while (!this.#closing.signal.aborted) {
      if (this.#interrupt.signal.aborted) this.#interrupt = new AbortController();
      await this.#listAndWatch();
    }
  }

  #waitIn(queue: Waiter[]): Promise<void> {
    if (this.#closing.signal.aborted) return Promise.reject(this.#closedError());
    return new Promise((resolve, reject) => queue.push({ resolve, reject }));
  }

  #closedError(): RheaError {
    return new RheaError("SHUTTING_DOWN", `informer of ${this.resource.plural}: closed`);
  }
}
