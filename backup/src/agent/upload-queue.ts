import { RheaError } from "@rhea/common";
import { createObject } from "../objects/create-object.js";
import type { Repository } from "../repository/restore-point.js";

const CONCURRENT_UPLOADS = 4;

/** Encodes and stores objects in the background. A failed upload stays in memory until `flush` succeeds. */
export class UploadQueue {
  readonly #repository: Repository;
  readonly #running = new Set<Promise<void>>();
  readonly #failed: { name: string; content: Buffer; error: RheaError }[] = [];
  /** The total of finished uploads, after compression and encryption. */
  storedBytes = 0;

  constructor(repository: Repository) {
    this.#repository = repository;
  }

  /** Starts an upload at once. To bound memory, the caller awaits `waitForCapacity` before it produces more data. */
  add(name: string, content: Buffer): void {
    const upload: Promise<void> = this.put(name, content)
      .catch((thrown: unknown) => void this.#failed.push({ name, content, error: RheaError.from(thrown) }))
      .finally(() => this.#running.delete(upload));
    this.#running.add(upload);
  }

  /** Stores an object without queueing it. */
  async put(name: string, content: Buffer): Promise<void> {
    const { store, codec } = this.#repository;
    const stored = await codec.encode(name, content);
    // Each encryption has its own salt, so only the decoded contents are comparable.
    await createObject(store, name, stored, async (existing) => content.equals(await codec.decode(name, existing)));
    this.storedBytes += stored.length;
  }

  get failure(): RheaError | undefined {
    return this.#failed[0]?.error;
  }

  /** Throws if an upload has failed. */
  async waitForCapacity(): Promise<void> {
    while (this.#running.size >= CONCURRENT_UPLOADS) await Promise.race(this.#running);
    if (this.failure !== undefined) throw this.failure;
  }

  /** Retries failed uploads once, and resolves when everything is stored. */
  async flush(): Promise<void> {
    for (const { name, content } of this.#failed.splice(0)) this.add(name, content);
    await Promise.all(this.#running);
    if (this.failure !== undefined) throw this.failure;
  }
}
