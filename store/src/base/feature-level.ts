/**
 * Persists the cluster's feature level, which gates new formats and commands during a rolling upgrade, like etcd's
 * cluster version.
 */
import { RheaError } from "@rhea/common";
import { MIN_LEVEL, FEATURE_LEVEL } from "@rhea/proto";
import { FEATURE_LEVEL_KEY } from "../format/keys.js";
import { withChecksum, verifyChecksum } from "../format/region-record.js";
import type { KvEngine } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";

/**
 * Loads the persisted value; 0 if there is none. Throws VERSION_UNSUPPORTED if this build is older than the cluster.
 */
export function readFeatureLevel(kv: KvEngine): number {
  const record = kv.get(FEATURE_LEVEL_KEY);
  const level = record === undefined ? 0 : verifyChecksum(record, "feature level").readUInt32LE(0);
  if (level <= FEATURE_LEVEL) return level;
  throw new RheaError(
    "VERSION_UNSUPPORTED",
    `the cluster is at feature level ${level}, this build speaks ${FEATURE_LEVEL}: start a newer version`,
  );
}

/**
 * The level that all stores and PD members support. Invariant: it is durable before it takes effect and never
 * decreases, so it survives a restart without PD.
 */
export class ActiveFeatureLevel {
  readonly #overlay: Overlay;
  #level: number;
  /** The newest raise: it may not be durable yet. */
  #raising: { readonly level: number; readonly done: Promise<void> };

  /**
   * `stored`: from {@link readFeatureLevel}. A level below the floor is raised with the overlay's next batch, and so no
   * later than anything that is written for the new level.
   */
  constructor(stored: number, overlay: Overlay) {
    this.#level = Math.max(stored, MIN_LEVEL);
    this.#raising = { level: this.#level, done: Promise.resolve() };
    this.#overlay = overlay;
    if (stored < MIN_LEVEL) this.#put(MIN_LEVEL);
  }

  get level(): number {
    return this.#level;
  }

  /**
   * Adopts a level that the cluster is known to have reached, and resolves when it is durable. Lower levels are
   * ignored.
   */
  raise(level: number): Promise<void> {
    if (level > this.#raising.level) this.#raising = { level, done: this.#persist(level) };
    return this.#raising.done;
  }

  /** Like `raise`, but in effect at once. Only for a cluster that no older build has ever been part of. */
  adopt(level: number): void {
    // It fails only if the key-value engine does, which stops the process.
    this.raise(level).catch(() => undefined);
    this.#level = Math.max(this.#level, level);
  }

  #put(level: number): void {
    const record = Buffer.alloc(4);
    record.writeUInt32LE(level);
    this.#overlay.put(FEATURE_LEVEL_KEY, withChecksum(record));
  }

  async #persist(level: number): Promise<void> {
    this.#put(level);
    await this.#overlay.flush();
    this.#level = Math.max(this.#level, level);
  }
}
