/**
 * The reference against which restore points are checked: each region's rows after every log entry, with the time at
 * which a replica first applied it. That time lies between the sending of a write and its first acknowledgement or
 * read, so a restore point must equal the last state recorded before its own time.
 */
import type { RangeState } from "@rhea/backup";
import { isInRange, type KeyRange } from "@rhea/common";
import { userKeyOf, rowPrefixes } from "@rhea/proto";
import type { RunningStore } from "@rhea/store";
import type { SimStore } from "../world/sim-store.js";

type Region = NonNullable<ReturnType<RunningStore["engine"]["internal"]>>;

/** The engine's key prefixes for values, keyspace rows, locks and sequences. */
export const NAMESPACES: readonly string[] = rowPrefixes("restored");
/** A restore point's time is rounded to whole milliseconds, so any state within this distance may match it. */
export const ROUNDING_MS = 0.5;

export interface RestoredRow {
  readonly value: Buffer;
  readonly ttlMs: number | undefined;
}

interface AppliedState extends KeyRange {
  readonly timeMs: number;
  readonly revision: number;
  readonly regionTimeMs: number;
  readonly sequenceFloor: number;
  /** Envelopes by engine key. */
  readonly rows: ReadonlyMap<string, Buffer>;
}

const holds = ({ start, end }: KeyRange, engineKey: string): boolean => isInRange(userKeyOf(engineKey), start, end);

export class AppliedStates {
  readonly #now: () => number;
  /** Oldest first. */
  readonly #states: AppliedState[] = [];
  readonly #appliedIndexes = new Map<number, number>();
  /** Every key that any store has written. */
  readonly #keys = new Set<string>();
  readonly #observed = new WeakSet<object>();

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Call it before a replica applies entries. */
  observe({ engine }: SimStore, regionId: number): void {
    const region = engine?.internal(regionId);
    if (region === undefined || this.#observed.has(region)) return;
    this.#observed.add(region);
    this.#observeKeys(region.context.overlay);
    const advance = region.advance.bind(region);
    region.advance = (entry, change) => {
      advance(entry, change);
      this.#record(region);
    };
  }

  /** Says why a range was not in this state at `timeMs`. */
  check(timeMs: number, range: RangeState, rows: ReadonlyMap<string, RestoredRow>): string | undefined {
    const states = this.#states.filter(
      (state) => state.timeMs <= timeMs + ROUNDING_MS && isInRange(range.start, state.start, state.end),
    );
    const current = states.slice(
      Math.max(
        0,
        states.findLastIndex((state) => state.timeMs < timeMs - ROUNDING_MS),
      ),
    );
    const state = current.find(({ revision }) => revision === range.revision);
    if (state === undefined)
      return `it has revision ${range.revision}, but the log was at ${current.at(-1)?.revision ?? 0}`;
    if (state.end !== "" && (range.end === "" || range.end > state.end)) return "it spans more than one region";
    if (state.sequenceFloor !== range.sequenceFloor) return `its sequence floor was ${state.sequenceFloor}`;
    return compareRows(state, range, rows);
  }

  #observeKeys(overlay: Region["context"]["overlay"]): void {
    if (this.#observed.has(overlay)) return;
    this.#observed.add(overlay);
    const [put, putAll] = [overlay.put.bind(overlay), overlay.putAll.bind(overlay)];
    overlay.put = (key, value) => {
      if (NAMESPACES.includes(key.charAt(0))) this.#keys.add(key);
      put(key, value);
    };
    overlay.putAll = (layer) => {
      for (const [key] of layer.entries()) this.#keys.add(key);
      putAll(layer);
    };
  }

  #record({
    regionId,
    appliedIndex,
    descriptor,
    revision,
    sequenceFloor,
    time,
    context,
    isFrozen,
    state,
  }: Region): void {
    if (state !== "live" || appliedIndex <= (this.#appliedIndexes.get(regionId) ?? 0)) return;
    this.#appliedIndexes.set(regionId, appliedIndex);
    // A frozen source may still apply entries after its target has taken over.
    if (isFrozen) return;
    const rows = new Map<string, Buffer>();
    for (const key of this.#keys) {
      const envelope = holds(descriptor, key) ? context.overlay.get(key) : undefined;
      if (envelope !== undefined) rows.set(key, envelope);
    }
    const { start, end } = descriptor;
    this.#states.push({ start, end, revision, sequenceFloor, regionTimeMs: time.timestamp, timeMs: this.#now(), rows });
  }
}

/**
 * Decodes a stored row: `version:u8 crc:u32 flags:u8 revision:u64 [expiry:u64] value`, where flag 1 marks an expiry. It
 * does not support the expiry group that an atomic write may add (docs/internals/formats.md).
 */
function openEnvelope(envelope: Buffer): { value: Buffer; expiresAt?: number } {
  if ((envelope.readUInt8(5) & 1) === 0) return { value: envelope.subarray(14) };
  return { value: envelope.subarray(22), expiresAt: Number(envelope.readBigUInt64LE(14)) };
}

function compareRows(
  state: AppliedState,
  range: RangeState,
  rows: ReadonlyMap<string, RestoredRow>,
): string | undefined {
  for (const key of rows.keys())
    if (holds(range, key) && !state.rows.has(key)) return `row ${JSON.stringify(key)} did not exist`;
  for (const [key, envelope] of state.rows) {
    if (!holds(range, key)) continue;
    const { value, expiresAt } = openEnvelope(envelope);
    const row = rows.get(key);
    const ttlMs = expiresAt === undefined ? undefined : expiresAt - Math.max(range.regionTimeMs, state.regionTimeMs);
    const isRight =
      (ttlMs ?? Infinity) <= 0 ? row === undefined : row?.value.equals(value) === true && row.ttlMs === ttlMs;
    if (!isRight) return `row ${JSON.stringify(key)} ${row === undefined ? "is missing" : "has another value or TTL"}`;
  }
  return undefined;
}
