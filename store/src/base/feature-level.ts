/**
 * Persists the cluster's feature level, which gates new formats and commands during a rolling upgrade, like etcd's
 * cluster version.
 */
import { RheaError } from "@rhea/common";
import { BASE_LEVEL, FEATURE_LEVEL } from "@rhea/proto";
import { FEATURE_LEVEL_KEY } from "../format/keys.js";
import { withChecksum, verifyChecksum } from "../format/region-record.js";
import type { KvEngine } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";

/**
 * Loads the persisted value; 1 if there is none. Throws VERSION_UNSUPPORTED if this build is older than the cluster.
 */
export function readFeatureLevel(kv: KvEngine): number {
  const record = kv.get(FEATURE_LEVEL_KEY);
  const level = record === undefined ? BASE_LEVEL : verifyChecksum(record, "feature level").readUInt32LE(0);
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

  /** `stored`: from {@link readFeatureLevel}. */
  constructor(stored: number, overlay: Overlay) {
    this.#level = stored;
    this.#raising = { level: stored, done: Promise.resolve() };
    this.#overlay = overlay;
  }

  get level(): number {
    return this.#level;
  }

  /**
   * Adopts a level that the cluster is known to have reached, and resolves when it is durable. Lower levels are
   * ignored. It is written through the overlay, so earlier puts are durable no later; `requireUpgradeComparisons`
   * relies on that.
   */
  raise(level: number): Promise<void> {
    if (level > this.#raising.level) this.#raising = { level, done: this.#persist(level) };
    return this.#raising.done;
  }

  async #persist(level: number): Promise<void> {
    const record = Buffer.alloc(4);
    record.writeUInt32LE(level);
    this.#overlay.put(FEATURE_LEVEL_KEY, withChecksum(record));
    await this.#overlay.flush();
    this.#level = Math.max(this.#level, level);
  }
}
