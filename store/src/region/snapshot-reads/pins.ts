/**
 * The engine snapshots that a store holds for clients. A pin blocks nothing, and outlives its region's splits, merges
 * and moves. It ends when it is released or evicted, or when its lease runs out.
 */
import { RheaError, coversRange, type KeyRange } from "@rhea/common";
import { ReadKind, SNAPSHOT_LIMITS, type Read, type ReadResultInit } from "@rhea/proto";
import type { StoreEnvironment } from "../../base/api.js";
import { DATA, namespaceRange } from "../../format/keys.js";
import type { KvSnapshot } from "../../kv/engine.js";
import { ExpiryFilter } from "../expiry/expiry-filter.js";
import { prefetchForRead } from "../prefetch.js";
import { multiGet, scan } from "../read-rows.js";
import type { ReplySink } from "../reply-sink.js";
import type { RegionView } from "../view.js";
import { checkSnapshotRead, rangeOfRead } from "./stamped-read.js";

/** Limit on the writes that one user's pins keep in memory, because the engine did not have them yet. */
const USER_BYTES = 32 << 20;
const RETRY_MS = 100;

interface Pin {
  readonly region: RegionView;
  readonly range: KeyRange;
  readonly state: KvSnapshot & { readonly bytes: number };
  /** Region time as it was at the pin. */
  readonly time: { readonly timestamp: number; now(): number };
  /** Monotonic. */
  usedAtMs: number;
  /** The clients that have yet to release it. */
  readers: number;
  /** One for the table, and one for each read in progress. */
  references: number;
}

interface UserPins {
  readonly pins: Map<number, Pin>;
  /** The pins that were never renewed, least recently used first. Most are of scans that stopped after one page. */
  readonly evictable: Map<number, Pin>;
  bytes: number;
}

const hasCapacity = (own: UserPins, bytes: number): boolean =>
  own.pins.size < SNAPSHOT_LIMITS.pins && (own.bytes <= USER_BYTES || bytes === 0);

export class Pins {
  readonly #env: StoreEnvironment;
  readonly #users = new Map<number, UserPins>();
  #lastId: number | undefined;

  constructor(env: StoreEnvironment) {
    this.#env = env;
  }

  get size(): number {
    return [...this.#users.values()].reduce((sum, { pins }) => sum + pins.size, 0);
  }

  /**
   * Pins the values of a range as they are applied now, and returns the pin's ID. Throws SERVER_BUSY. An ID is never 0,
   * which callers use for no pin.
   */
  add(region: RegionView, range: KeyRange, user: number): number {
    const own = this.#users.getOrInsertComputed(user, () => ({ pins: new Map(), evictable: new Map(), bytes: 0 }));
    const state = region.context.overlay.pinRange(namespaceRange(DATA, range.start, range.end));
    const [{ timestamp }, now] = [region.time, region.time.now()];
    const time = { timestamp, now: (): number => now };
    const pin = { region, range, state, time, usedAtMs: this.#env.clock.monotonicMs(), readers: 1, references: 1 };
    for (const [id, { usedAtMs }] of own.evictable) {
      if (hasCapacity(own, state.bytes) || pin.usedAtMs - usedAtMs < SNAPSHOT_LIMITS.evictAfterMs) break;
      this.release(id, user, Infinity);
    }
    if (!hasCapacity(own, state.bytes)) {
      this.#unreference(pin);
      const held = `${own.pins.size} regions and ${own.bytes} bytes of memory on store ${region.context.storeId}`;
      throw new RheaError("SERVER_BUSY", `this user's snapshots hold ${held}: close those that are not needed`, {
        details: { retryAfterMs: RETRY_MS },
      });
    }
    // A random start keeps an ID from before a restart from naming another pin.
    this.#lastId = (this.#lastId ?? this.#env.rng.bytes(6).readUIntLE(0, 6)) + 1;
    own.pins.set(this.#lastId, pin);
    own.evictable.set(this.#lastId, pin);
    own.bytes += state.bytes;
    return this.#lastId;
  }

  /** Serves a multi-get or scan. Throws SNAPSHOT_EXPIRED, and what that read throws. */
  async read(id: number, user: number, read: Read, sink: ReplySink): Promise<ReadResultInit> {
    checkSnapshotRead(read);
    const own = this.#users.get(user);
    const pin = own?.pins.get(id);
    // A replica that has failed may have had wrong rows all along.
    if (pin === undefined || pin.region.fault !== undefined)
      throw new RheaError("SNAPSHOT_EXPIRED", "the store no longer holds the snapshot");
    const [{ region, range, state, time }, { start, end }] = [pin, rangeOfRead(read)];
    if (!coversRange(range, start, end))
      throw new RheaError("INVALID_ARGUMENT", "the keys lie outside the pinned range");
    pin.usedAtMs = this.#env.clock.monotonicMs();
    if (own?.evictable.delete(id) === true) own.evictable.set(id, pin);
    pin.references++;
    try {
      await prefetchForRead(region.context, read);
      const readRows = read.kind === ReadKind.READ_MULTI_GET ? multiGet : scan;
      return await readRows(region, read, sink, new ExpiryFilter(time), state);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      if (error.code === "CORRUPTION" && region.state === "live") region.reportFault(error);
      throw error;
    } finally {
      this.#unreference(pin);
    }
  }

  /** Extends the lease, and protects the pin from eviction. */
  renew(id: number, user: number): void {
    const own = this.#users.get(user);
    own?.evictable.delete(id);
    const pin = own?.pins.get(id);
    if (pin !== undefined) pin.usedAtMs = this.#env.clock.monotonicMs();
  }

  /** Keeps a pin until it has been released this many times. */
  share(id: number, user: number, readers: number): void {
    const pin = this.#users.get(user)?.pins.get(id);
    if (pin !== undefined) pin.readers = readers;
  }

  release(id: number, user: number, readers = 1): void {
    const own = this.#users.get(user);
    const pin = own?.pins.get(id);
    if (own === undefined || pin === undefined || (pin.readers -= readers) > 0) return;
    own.pins.delete(id);
    own.evictable.delete(id);
    own.bytes -= pin.state.bytes;
    this.#unreference(pin);
  }

  /** Releases the pins that were not used for this long. */
  expire(idleMs: number = SNAPSHOT_LIMITS.pinLeaseMs): void {
    const beforeMs = this.#env.clock.monotonicMs() - idleMs;
    for (const [user, { pins }] of this.#users)
      for (const [id, { usedAtMs }] of pins) if (usedAtMs <= beforeMs) this.release(id, user, Infinity);
  }

  #unreference(pin: Pin): void {
    if (--pin.references > 0) return;
    pin.state.close().catch((error: unknown) => {
      this.#env.logger.log("warn", `an engine snapshot did not close: ${RheaError.from(error).message}`);
    });
  }
}
