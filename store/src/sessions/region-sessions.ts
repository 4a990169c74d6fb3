/**
 * A region's client session tables, by key range. They are replicated, and deduplicate retried commands.
 *
 * A client that divides a batch between regions uses one seq for all parts, and after a merge those parts meet in one
 * region. So merged regions keep separate tables, and a command is a duplicate only for the keys of a table that has
 * it. Old tables are eventually merged. A merged table stores a checksum of each part's keys, and reports an unknown
 * outcome for any other part with that seq.
 *
 * Commands with an idempotency key go to `region-keys.ts`, whose records are stored with those of the tables.
 */
import { crc32, fromLatin1, toLatin1, overlaps, type KeyRange } from "@rhea/common";
import { rulesAt, CommandKind, highestKeyOf, seqInPack, type Command } from "@rhea/proto";
import { emptySession, encodeSession, type SessionRecord } from "../format/session-record.js";
import { RegionKeys } from "./region-keys.js";
import { SessionTable, type CommandIdentity, type Origin, type SessionLookup } from "./session-table.js";
import { trimForChildren, type OnDropped } from "./split-table.js";
import { shifted, mergeTables } from "./merge-tables.js";

/** Beyond this many tables, the two at the oldest boundary are merged. Changing it needs a feature level. */
const MAX_TABLES = 16;
/** Estimated memory overhead of each boundary between two tables. */
const BOUNDARY_BYTES = 512;
/**
 * A merged region's records have ids that are longer than any client's: the table's position in this many digits, a
 * colon, then the id within the table.
 */
const POSITION_DIGITS = 16;

/** Comparisons are divided too, with `perRegion`. */
const DIVISIBLE: ReadonlySet<CommandKind> = new Set([
  CommandKind.CMD_PUT_LIST,
  CommandKind.CMD_DELETE_LIST,
  CommandKind.CMD_DELETE_RANGE,
  CommandKind.CMD_COMPARE_AND_PUT_ALL,
  CommandKind.CMD_COMPARE_AND_WRITE_ALL,
]);

/** The table for the keys from `start` up to the next part's start. The first part also covers all lower keys. */
interface Part {
  readonly table: SessionTable;
  readonly start: string;
  /** Region time of the merge that made `start` a boundary. */
  readonly since: number;
  readonly isMerged: boolean;
}

type Records = ReturnType<SessionTable["takeDirty"]>;

const newPart = (): Part => ({ table: new SessionTable(), start: "", since: 0, isMerged: false });

/** What code outside apply may use. A new method stays hidden from it until it is listed here. */
export type ReadonlySessions = Pick<
  RegionSessions,
  | "size"
  | "tableCount"
  | "bytes"
  | "excessRewriteBytes"
  | "idleSince"
  | "watermark"
  | "wouldExceedCredit"
  | "lookup"
  | "isNewPack"
  | "copy"
> & { readonly keys: Pick<RegionKeys, "bytes" | "idleSince"> };

export class RegionSessions {
  /** The only table of a range that no merge has touched; else undefined. */
  #plain: SessionTable | undefined;
  /** By start; at least one. */
  #parts: Part[];
  /** Records of the parts themselves, and of former tables, that are still to be stored or deleted. */
  #rearranged: Records | undefined;
  #keys = new RegionKeys();
  #wasRearranged = false;

  constructor() {
    const part = newPart();
    this.#parts = [part];
    this.#plain = part.table;
  }

  get size(): number {
    return this.#plain?.size ?? this.#sum(({ size }) => size);
  }

  /** Idempotency keys count neither in `size` and `bytes` nor in `idleSince`, because they expire on their own. */
  get keys(): RegionKeys {
    return this.#keys;
  }

  get tableCount(): number {
    return this.#parts.length;
  }

  /**
   * The estimated memory of all tables. It stays above 0 while there are boundaries, which keeps the region due for the
   * expiry that merges its tables.
   */
  get bytes(): number {
    return this.#plain?.bytes ?? this.#sum(({ bytes }) => bytes + BOUNDARY_BYTES) - BOUNDARY_BYTES;
  }

  /** See {@link SessionTable.excessRewriteBytes}. */
  get excessRewriteBytes(): number {
    return this.#plain?.excessRewriteBytes ?? this.#sum(({ excessRewriteBytes }) => excessRewriteBytes);
  }

  /**
   * The region time of the least recently used session or the oldest boundary, whichever is earlier; Infinity without
   * either.
   */
  get idleSince(): number {
    return Math.min(...this.#parts.map(({ table, since }, at) => Math.min(table.idleSince, at > 0 ? since : Infinity)));
  }

  watermark(user: number): number {
    return Math.max(...this.#parts.map(({ table }) => table.watermark(user)));
  }

  /** Whether a client's session may have been forgotten since the last call. A merge counts. Not replicated. */
  takeHasForgotten(): boolean {
    let hasForgotten = this.#wasRearranged;
    this.#wasRearranged = false;
    for (const { table } of this.#parts) {
      hasForgotten ||= table.hasForgotten;
      table.hasForgotten = false;
    }
    return hasForgotten;
  }

  wouldExceedCredit(command: Command): boolean {
    if (command.idempotency !== null) return false;
    return this.#partsOf(command).some(({ table }) => table.wouldExceedCredit(command));
  }

  /**
   * Checks a command before it is applied. It was applied to all its keys or to none, so one table that has it is
   * enough.
   */
  lookup(command: Command, user = 0): SessionLookup {
    if (command.idempotency !== null) return this.#keys.lookup(command, user);
    if (this.#plain !== undefined) return this.#plain.lookup(command, user);
    const found = this.#partsOf(command).map((part) => lookupIn(part, command, user));
    return (
      found.find(({ kind }) => kind === "duplicate") ?? found.find(({ kind }) => kind !== "new") ?? { kind: "new" }
    );
  }

  /** See {@link SessionTable.record}. */
  record(command: Command, result: Uint8Array, origin: Origin, timestamp: number): boolean {
    if (command.idempotency !== null) return this.#keys.record(command, result, origin, timestamp);
    if (this.#plain !== undefined) return this.#plain.record(command, result, origin, timestamp);
    const cached = this.#partsOf(command, rulesAt(origin.featureLevel).recordsAllParts).map(({ table, isMerged }) => {
      const stored = isMerged && isDivisible(command) ? Buffer.concat([result, checksumOf(command)]) : result;
      return table.record(command, stored, origin, timestamp);
    });
    return !cached.includes(false);
  }

  /** Whether none of a pack's puts has been applied. False if they may lie in different tables. */
  isNewPack(pack: Command, user: number): boolean {
    const table = this.#plain;
    return table !== undefined && pack.entries.every((_, at) => table.lookup(putIn(pack, at), user).kind === "new");
  }

  /** Records each put of a pack that {@link RegionSessions.isNewPack} has accepted. */
  recordPack(pack: Command, resultOf: (at: number) => Uint8Array, origin: Origin, timestamp: number): void {
    for (let at = 0; at < pack.entries.length; at++)
      this.#plain?.record(putIn(pack, at), resultOf(at), origin, timestamp);
  }

  /**
   * See {@link SessionTable.expire}. Also merges the tables at boundaries older than `idleMs`, and drops tables that
   * splits have left outside `range`.
   */
  expire(range: KeyRange, idleMs: number, timestamp: number, issuedBefore = Infinity): void {
    for (const { table } of this.#parts) table.expire(idleMs, timestamp, issuedBefore);
    if (this.#parts.length === 1) return;
    const parts = this.#within(range);
    for (let at = parts.length - 1; at > 0; at--) if ((parts[at]?.since ?? 0) <= timestamp - idleMs) mergeAt(parts, at);
    if (parts.length < this.#parts.length) this.#rearrange(parts);
  }

  /**
   * Refuses the writes issued before this time that the region does not know: another cluster may have applied them.
   */
  refuseBefore(issuedAt: number, timestamp: number): void {
    for (const { table } of this.#parts) table.refuseBefore(issuedAt, timestamp);
    this.#keys.refuseBefore(issuedAt, timestamp);
  }

  /**
   * Adds a merged neighbour's tables to those of `range`. `shiftMs` converts the neighbour's clock to this region's,
   * which reads `timestamp`.
   */
  absorb(
    range: KeyRange,
    other: { readonly range: KeyRange; readonly sessions: ReadonlySessions; readonly shiftMs: number },
    timestamp: number,
  ): void {
    const { shiftMs } = other;
    const neighbour = other.sessions as RegionSessions; // to read its private fields
    this.#keys.absorb(neighbour.#keys, shiftMs);
    const own = this.#within(range);
    const theirs = neighbour
      .#within(other.range)
      .map((part) => ({ ...part, table: shifted(part.table, shiftMs), since: part.since + shiftMs }));
    const [left, right] = other.range.start < range.start ? [theirs, own] : [own, theirs];
    const parts = [...left, ...right.map((part, at) => (at === 0 ? { ...part, since: timestamp } : part))];
    while (parts.length > MAX_TABLES) {
      const ages = parts.map(({ since }, at) => (at === 0 ? Infinity : since));
      mergeAt(parts, ages.indexOf(Math.min(...ages)));
    }
    this.#rearrange(parts);
  }

  /** See {@link SessionTable.takeDirty}; the ids are those for {@link RegionSessions.load}. */
  takeDirty(): Records {
    const records = this.#takeDirtyOfClients();
    this.#keys.takeDirty(records);
    return records;
  }

  #takeDirtyOfClients(): Records {
    if (this.#plain !== undefined) return this.#plain.takeDirty();
    const records = this.#rearranged ?? (new Map() as Records);
    this.#rearranged = undefined;
    for (const [at, { table }] of this.#parts.entries())
      for (const [id, record] of table.takeDirty()) records.set(idIn(at, id), record);
    return records;
  }

  /** Loads a stored record. */
  load(id: string, record: SessionRecord): void {
    if (id.length <= POSITION_DIGITS) {
      this.#plain?.load(id, record);
      return;
    }
    if (this.#keys.load(id, record)) return;
    this.#plain = undefined;
    const [at, inner] = [Number(id.slice(0, POSITION_DIGITS)), id.slice(POSITION_DIGITS + 1)];
    const part = (this.#parts[at] ??= newPart());
    if (inner !== "") part.table.load(inner, record);
    else
      this.#parts[at] = {
        ...part,
        start: record.results.get(0) ?? "",
        since: record.usedAt,
        isMerged: record.floor > 0,
      };
  }

  /**
   * Applies a split that leaves this region the range `own`, and returns the sessions of each child. `onDropped` gets
   * the recent results that the children lack.
   */
  split(
    own: KeyRange,
    children: readonly KeyRange[],
    { featureLevel, timestamp }: { readonly featureLevel: number; readonly timestamp: number },
    onDropped: OnDropped,
  ): RegionSessions[] {
    const inherited = this.#copyWith(new RegionKeys());
    if (rulesAt(featureLevel).boundsCopiedSessions)
      for (const { table } of inherited.#parts)
        trimForChildren(table, children.length * this.#parts.length, timestamp, onDropped);
    return this.#keys.split(own, children).map((keys) => inherited.#copyWith(keys));
  }

  /** Every record of the copy still has to be stored. */
  copy(): RegionSessions {
    return this.#copyWith(this.#keys.copy());
  }

  #copyWith(keys: RegionKeys): RegionSessions {
    const copy = new RegionSessions();
    copy.#keys = keys;
    if (this.#plain === undefined) copy.#rearrange(this.#parts);
    else copy.#parts = [{ ...newPart(), table: (copy.#plain = this.#plain.copy()) }];
    return copy;
  }

  #sum(of: (table: SessionTable) => number): number {
    return this.#parts.reduce((sum, { table }) => sum + of(table), 0);
  }

  #rangeAt(at: number): KeyRange {
    return { start: at === 0 ? "" : (this.#parts[at]?.start ?? ""), end: this.#parts[at + 1]?.start ?? "" };
  }

  /** The parts that overlap a range, with the first one starting at the range's start. */
  #within(range: KeyRange): Part[] {
    return this.#parts
      .filter((_, at) => overlaps(this.#rangeAt(at), range))
      .map((part, at) => (at === 0 ? { ...part, start: range.start } : part));
  }

  /** A command that no client divides always comes with the same first key. */
  #partsOf(command: Command, maySpanRegions = command.crossRegion): readonly Part[] {
    const parts = this.#parts;
    if (parts.length === 1) return parts;
    const { kind, entries } = command;
    if (kind === CommandKind.CMD_DELETE_RANGE)
      return this.#within({ start: toLatin1(command.key), end: toLatin1(command.endKey) });
    // After a split, the retry of an atomic command goes to the region of its highest key, so each of its keys' tables
    // needs it.
    const isAtomic = maySpanRegions && (kind === CommandKind.CMD_EXECUTE || kind === CommandKind.CMD_TRANSACTION);
    const keyed = isAtomic || isDivisible(command) ? entries : [{ key: (entries[0] ?? command).key }];
    const touched = new Set<Part | undefined>();
    for (const key of keyed.map((entry) => toLatin1(isAtomic ? highestKeyOf(entry) : entry.key)))
      touched.add(parts.findLast(({ start }, at) => at === 0 || start <= key));
    return parts.filter((part) => touched.has(part));
  }

  /** Has every record stored again, under its table's new position. */
  #rearrange(parts: readonly Part[]): void {
    const records: Records = new Map([...this.#takeDirtyOfClients().keys()].map((id) => [id, undefined]));
    for (const [at, { table }] of this.#parts.entries()) {
      for (const id of table.records().keys()) records.set(this.#plain === undefined ? idIn(at, id) : id, undefined);
      if (this.#plain === undefined) records.set(idIn(at, ""), undefined);
    }
    for (const [at, part] of parts.entries()) records.set(idIn(at, ""), () => encodeSession(recordOf(part)));
    this.#parts = parts.map((part) => ({ ...part, table: part.table.copy() }));
    this.#plain = undefined;
    this.#rearranged = records;
    this.#wasRearranged = true;
  }
}

function putIn(pack: Command, at: number): CommandIdentity {
  const { clientId, lowestOutstanding, issuedAt } = pack;
  return { clientId, seq: seqInPack(pack, at), lowestOutstanding, issuedAt };
}

const idIn = (position: number, id: string): string => `${String(position).padStart(POSITION_DIGITS, "0")}:${id}`;

/** A part is stored like a session, so that it is included in splits, snapshots, retained data and digests. */
function recordOf({ start, since, isMerged }: Part): SessionRecord {
  return { ...emptySession(), lruRank: 1, usedAt: since, floor: Number(isMerged), results: new Map([[0, start]]) };
}

/** Merges `parts[at]` into its left neighbour. */
function mergeAt(parts: Part[], at: number): void {
  const [left, right] = [parts[at - 1], parts[at]];
  if (left && right) parts.splice(at - 1, 2, { ...left, table: mergeTables(left.table, right.table), isMerged: true });
}

/** Whether clients divide it between regions (`client/src/calls/fan-out.ts`). */
function isDivisible({ kind }: Command): boolean {
  return DIVISIBLE.has(kind);
}

/** Identifies one part of a divided command. It is stored in the sessions, so changing it needs a feature level. */
function checksumOf({ key, endKey, entries }: Command): Buffer {
  let sum = 0;
  for (const one of [key, endKey, ...entries.map((entry) => entry.key)]) sum = crc32(one, (sum + one.length + 1) >>> 0);
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(sum);
  return bytes;
}

function lookupIn({ table, isMerged }: Part, command: Command, user: number): SessionLookup {
  const known = table.lookup(command, user);
  if (known.kind !== "duplicate" || !isMerged || !isDivisible(command)) return known;
  const checksum = checksumOf(command);
  const isSamePart = fromLatin1(known.result.slice(-checksum.length)).equals(checksum);
  return isSamePart ? { kind: "duplicate", result: known.result.slice(0, -checksum.length) } : { kind: "divided" };
}
