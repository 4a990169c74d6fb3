/** Loads rows into the row cache on other threads, in batches, so that the gets that follow wait for no disk. */
import { Queue } from "@rhea/common/admission";
import { LARGE_ROW_BYTES, type PrefetchPriority } from "./engine.js";
import { LARGEST_BYTES } from "./row-cache.js";

export interface PrefetcherOptions {
  /** How many reads may run at a time. One more is reserved for high priority. */
  readonly concurrency: number;
  readonly read: (keys: readonly string[]) => Promise<readonly (Buffer | undefined)[]>;
  readonly isCached: (key: string) => boolean;
  /**
   * Gets each loaded row that was not written meanwhile. Undefined: the key is absent. A batch that is still being
   * written is unknown here, so the owner must not cache the rows of its keys.
   */
  readonly onLoaded: (key: string, value: Buffer | undefined) => void;
}

/** Keys per read. More save thread switches, and fewer use the disk's parallelism. */
const READ_KEYS = { min: 8, max: 32 } as const;
/** A request ends early after this many bytes. Its caller reads no more at once, and the cache could not keep them. */
const REQUEST_BYTES = 4 << 20;
/** The block and page caches are assumed to hold this much of the newest rows that the row cache cannot keep. */
const RECENT_BYTES = 16 << 20;

interface Request {
  /** The keys that no read has taken yet, in reverse order. */
  readonly keys: string[];
  readonly resolve: () => void;
  loadingKeys: number;
  loadedBytes: number;
}

/** Starts a read whose rows bypass the cache. */
type OwnRead = () => void;

export class Prefetcher {
  readonly #options: PrefetcherOptions;
  /** Requests take turns key by key, or read by read, so a long one delays a short one little. */
  readonly #queues = { high: new Queue<Request>(), normal: new Queue<Request | OwnRead>() };
  /** Invariant: no write of such a key has ended since its read began. */
  readonly #loading = new Map<string, readonly string[]>();
  /** A read holds all its values in memory, so it takes at most one of these keys. */
  readonly #largeRows = new Set<string>();
  /** The sizes of the rows within {@link RECENT_BYTES}, oldest first. Without this, each use would read them twice. */
  readonly #recent = new Map<string, number>();
  #recentBytes = 0;
  #queuedKeys = 0;
  #reads = 0;
  #isScheduled = false;

  constructor(options: PrefetcherOptions) {
    this.#options = options;
  }

  /** See `KvEngine.prefetch`. */
  prefetch(keys: readonly string[], priority: PrefetchPriority): Promise<void> | undefined {
    const missing = keys.filter((key) => !this.#isCached(key));
    if (missing.length === 0) return undefined;
    this.#queuedKeys += missing.length;
    this.#schedule();
    return new Promise((resolve) => {
      this.#queues[priority].push({ keys: missing.reverse(), resolve, loadingKeys: 0, loadedBytes: 0 });
    });
  }

  /** Reads the keys at once and at normal priority, and caches nothing. Undefined if the read fails. */
  read(keys: readonly string[]): Promise<readonly (Buffer | undefined)[] | undefined> {
    this.#schedule();
    return new Promise((resolve) => {
      this.#queues.normal.push(() => resolve(this.#valuesOf(keys).finally(() => this.#startReads())));
    });
  }

  /** Call it for each key of a batch, once the batch is written. */
  onWritten(key: string, valueBytes: number): void {
    if (this.#loading.size > 0) this.#loading.delete(key);
    this.#noteUse(key, valueBytes);
  }

  noteSize(key: string, valueBytes: number): void {
    if (valueBytes >= LARGE_ROW_BYTES) this.#largeRows.add(key);
    else if (this.#largeRows.size > 0) this.#largeRows.delete(key);
  }

  #isCached(key: string): boolean {
    return this.#options.isCached(key) || this.#recent.has(key);
  }

  #noteUse(key: string, valueBytes: number): void {
    this.noteSize(key, valueBytes);
    if (key.length + valueBytes <= LARGEST_BYTES || this.#recent.has(key)) return;
    this.#recent.set(key, valueBytes);
    this.#recentBytes += valueBytes;
    for (const [oldest, bytes] of this.#recent) {
      if (this.#recentBytes <= RECENT_BYTES) return;
      this.#recent.delete(oldest);
      this.#recentBytes -= bytes;
    }
  }

  #schedule(): void {
    if (!this.#isScheduled) void Promise.resolve().then(() => this.#startReads());
    this.#isScheduled = true;
  }

  #startReads(): void {
    const { high, normal } = this.#queues;
    const { concurrency } = this.#options;
    const maxKeys = Math.min(Math.max(this.#queuedKeys / concurrency, READ_KEYS.min), READ_KEYS.max);
    this.#isScheduled = false;
    while (high.length > 0 && this.#reads <= concurrency) this.#startRead(high, maxKeys);
    while (normal.length > 0 && this.#reads < concurrency) this.#startRead(normal, maxKeys);
  }

  #startRead(queue: Queue<Request | OwnRead>, maxKeys: number): void {
    const keys: string[] = [];
    const requests: Request[] = [];
    for (let request = queue.first; request !== undefined; request = queue.first) {
      if (typeof request === "function") {
        if (keys.length === 0 && queue.shift() === request) request();
        break;
      }
      queue.shift();
      const key = request.keys.pop() ?? "";
      this.#queuedKeys--;
      if (request.keys.length > 0) queue.push(request);
      if (request.loadedBytes >= REQUEST_BYTES || this.#isCached(key)) {
        resolveIfDone(request);
        continue;
      }
      request.loadingKeys++;
      requests.push(request);
      this.#loading.set(key, keys);
      if (keys.push(key) >= maxKeys || this.#largeRows.has(key)) break;
    }
    if (keys.length > 0) void this.#read(keys, requests);
  }

  /** Undefined if the read fails. The get that follows meets the error again, and reports it for the right key. */
  #valuesOf(keys: readonly string[]): Promise<readonly (Buffer | undefined)[] | undefined> {
    this.#reads++;
    const onEnd = <T>(values: T): T => (this.#reads--, values);
    return this.#options.read(keys).then(onEnd, () => onEnd(undefined));
  }

  async #read(keys: readonly string[], requests: readonly Request[]): Promise<void> {
    const values = await this.#valuesOf(keys);
    for (const [at, request] of requests.entries()) {
      const [key = "", value] = [keys[at], values?.[at]];
      if (this.#loading.get(key) === keys && this.#loading.delete(key) && values !== undefined) {
        this.#noteUse(key, value?.length ?? 0);
        this.#options.onLoaded(key, value);
      }
      request.loadedBytes += value?.length ?? 0;
      request.loadingKeys--;
      resolveIfDone(request);
    }
    this.#startReads();
  }
}

function resolveIfDone({ keys, loadingKeys, resolve }: Request): void {
  if (keys.length === 0 && loadingKeys === 0) resolve();
}
