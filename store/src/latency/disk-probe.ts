/** Times a small synced write. It is the same on every store, whatever the load, and also runs on an idle one. */
import type { DiskFile, Environment } from "@rhea/common";

/** A whole page, so that the kernel need not read it first. */
const PAGE = Buffer.alloc(4096, 1);

type Dependencies = Pick<Environment, "clock" | "disk" | "logger">;

export class DiskProbe {
  readonly #env: Dependencies;
  readonly #path: string;
  #file: DiskFile | undefined;
  #pending: { readonly sinceMs: number; readonly done: Promise<void> } | undefined;
  #lastMs = 0;

  constructor(env: Dependencies, directory: string) {
    this.#env = env;
    this.#path = `${directory}/probe.tmp`;
  }

  /** Returns how long the last write took, and starts the next. A pending write counts once it has taken longer. */
  sample(): number {
    const nowMs = this.#env.clock.monotonicMs();
    if (this.#pending !== undefined) return Math.max(this.#lastMs, nowMs - this.#pending.sinceMs);
    this.#pending = { sinceMs: nowMs, done: this.#write(nowMs) };
    return this.#lastMs;
  }

  async close(): Promise<void> {
    await this.#pending?.done;
    await this.#file?.close();
  }

  async #write(sinceMs: number): Promise<void> {
    const { clock, disk, logger } = this.#env;
    try {
      if (this.#file === undefined) {
        this.#file = await disk.open(this.#path, { create: true });
        // Unlinked, so that it never appears among the store's data.
        await disk.remove(this.#path);
      }
      await this.#file.write(0, [PAGE]);
      await this.#file.datasync();
    } catch (error) {
      // The log reports a full or failed disk.
      logger.log("debug", "the disk probe failed", { error: String(error) });
    }
    this.#lastMs = clock.monotonicMs() - sinceMs;
    this.#pending = undefined;
  }
}
