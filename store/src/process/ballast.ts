/**
 * A ballast file, as in CockroachDB, reserves disk space for the next start. LevelDB must write before it can serve or
 * delete anything, so a store on a full volume could otherwise never restart.
 */
import type { Disk, Rng, Scheduler, TimerHandle } from "@rhea/common";

const NAME = "room-to-start";
/** The largest fraction of the volume that the ballast takes. */
const VOLUME_RATIO = 1 / 16;
/**
 * Enough for one start. A store that is low on space rewrites the ballast before serving, so it must not grow with the
 * reserve.
 */
const MAX_BYTES = 128 << 20;
/** Written and made durable piece by piece, so that the log's own syncs do not wait long. */
const PIECE_BYTES = 1 << 20;
/**
 * The pause between pieces while the store serves. Writing them all at once would take a second and delay the raft log.
 */
const PAUSE_MS = 1_000;
/** With less free space than this there is no time for pauses. */
const AMPLE_FREE_BYTES = 8 * 2 ** 30;
/** The interval between size checks. */
const POLL_INTERVAL_MS = 10_000;

export interface BallastOptions {
  readonly env: { readonly disk: Disk; readonly rng: Rng; readonly scheduler: Scheduler };
  /** The store's own directory, on the volume of its data. */
  readonly directory: string;
  /** The store's disk reserve. The ballast takes at most half of it; 0 disables the ballast. */
  readonly reserveBytes: number;
}

/** Deletes the ballast when a start needs the space, and recreates it afterwards. */
export class Ballast {
  readonly #options: BallastOptions;
  readonly #path: string;
  #timer: TimerHandle | undefined;
  #growing: Promise<boolean> | undefined;
  #isClosed = false;

  constructor(options: BallastOptions) {
    this.#options = options;
    this.#path = `${options.directory}/${NAME}`;
  }

  /** Runs `open`, with the space given back if the volume is short of space. */
  async during<T>(open: () => Promise<T>): Promise<T> {
    const { disk } = this.#options.env;
    await this.close();
    this.#isClosed = false;
    const { freeBytes } = await disk.space(this.#options.directory);
    const isShort = freeBytes < this.#options.reserveBytes;
    if (isShort) await disk.remove(this.#path);
    const opened = await open();
    // At once: a compaction may fill the volume and end the process, and the next start needs space as well.
    if (isShort) await this.grow();
    this.#growLater();
    return opened;
  }

  /**
   * Grows the file towards its target, never beyond the space left free, and by at most `maxBytes` if space is ample.
   * Returns whether it is still too small.
   */
  grow(maxBytes = Infinity): Promise<boolean> {
    // A failure is harmless: the next poll retries.
    return (this.#growing ??= this.#grow(maxBytes)
      .catch(() => false)
      .finally(() => (this.#growing = undefined)));
  }

  /** Stops maintaining the file, and leaves it in place. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#growing;
  }

  async #grow(maxBytes: number): Promise<boolean> {
    const { env, directory, reserveBytes } = this.#options;
    const { disk } = env;
    if (reserveBytes === 0) return false;
    let size = (await disk.stat(this.#path))?.size ?? 0;
    const { freeBytes, totalBytes } = await disk.space(directory);
    const wanted = Math.floor(Math.min(MAX_BYTES, reserveBytes / 2, totalBytes * VOLUME_RATIO, (size + freeBytes) / 2));
    if (size >= wanted) return false;
    const until = freeBytes > AMPLE_FREE_BYTES ? Math.min(wanted, size + maxBytes) : wanted;
    const piece = env.rng.bytes(PIECE_BYTES); // zeros would take no space on a volume that compresses
    const file = await disk.open(this.#path, { create: true });
    try {
      while (size < until && !this.#isClosed) {
        const part = piece.subarray(0, wanted - size);
        await file.write(size, [part]);
        await file.datasync();
        size += part.length;
      }
    } finally {
      await file.close();
    }
    return size < wanted;
  }

  #growLater(delayMs = POLL_INTERVAL_MS): void {
    this.#timer = this.#options.env.scheduler.setTimer(delayMs, () => {
      void this.grow(PIECE_BYTES).then((wantsMore) => {
        if (!this.#isClosed) this.#growLater(wantsMore ? PAUSE_MS : POLL_INTERVAL_MS);
      });
    });
  }
}
