/** Computes the history rows that one entry's writes leave. Deterministic across replicas. */
import { toLatin1 } from "@rhea/common";
import { TxnIntent, VERSION_ROWS_LEVEL, type Command, type Origin } from "@rhea/proto";
import { eachInSlices } from "../../base/time-slices.js";
import { DATA, HISTORY, INTENTS } from "../../format/keys.js";
import type { HistoryClock } from "../../format/region-record.js";
import { decodeEnvelope, valueIn } from "../../format/value-envelope.js";
import type { KvEntry } from "../../kv/engine.js";
import type { EntryCommand } from "../apply/read-entry.js";
import type { Row } from "../apply/write-revision.js";
import { ruleOf, writesOf } from "../commands/table.js";
import type { Region } from "../region.js";
import type { ReplySink } from "../reply-sink.js";
import { originOf } from "./entry-time.js";
import { recordWrite, type KeyWrite } from "./key-write.js";
import { recordInOneRow } from "./level-14.js";
import { currentValueOf, storedHistory, verifiedRow } from "./rows.js";
import { keepsHistory, retentionOf } from "./versions.js";

/** An entry's later commands are retried once it has written this much. Changing that needs a feature level. */
const MAX_ENTRY_BYTES = 8 << 20;

/**
 * The keys whose values a command may write, in Latin-1. Entries of level 14 count all its keys against their limit.
 */
export function writtenKeys(command: Command, featureLevel: number): string[] {
  if (featureLevel < VERSION_ROWS_LEVEL)
    return (ruleOf(command).keys === "key" ? [command] : command.entries).map(({ key }) => toLatin1(key));
  const keys: string[] = [];
  for (const { kind, key } of writesOf(command)) if (kind !== "lock" && kind !== "sequence") keys.push(toLatin1(key));
  return keys;
}

const lastWrites = (rows: readonly Row[]): readonly Row[] =>
  rows.length > 1 ? [...new Map(rows.map((row) => [row.key, row])).values()] : rows;

/** The envelopes of a key's value and its history row. */
type KeyRows = Readonly<Record<"value" | "history", Buffer | undefined>>;

export class HistoryRecorder {
  #writtenBytes = 0;
  #readBytes = 0;
  /** By user key. Each serves once, because the rows are then written. */
  readonly #ahead = new Map<string, KeyRows>();
  #scanned: ReadonlyMap<string, Buffer> | undefined;
  readonly #region: Region;
  readonly #origin: Origin;
  readonly #featureLevel: number;
  /** Undefined for an entry of level 14. */
  readonly #clock: HistoryClock | undefined;
  readonly #keys: readonly string[];

  private constructor(region: Region, origin: Origin, featureLevel: number, keys: readonly string[]) {
    this.#region = region;
    this.#origin = origin;
    this.#featureLevel = featureLevel;
    this.#clock = featureLevel < VERSION_ROWS_LEVEL ? undefined : region.historyClock;
    this.#keys = keys;
  }

  /** Undefined unless one of the user keys has history. `entryCommand`: any of the entry. */
  static for(region: Region, entryCommand: EntryCommand, keys: () => readonly string[]): HistoryRecorder | undefined {
    if (region.policies.isEmpty) return undefined;
    const kept = keys().filter((key) => region.policies.at(key).some(keepsHistory));
    const origin = kept.length === 0 ? null : originOf(region, entryCommand);
    return origin === null ? undefined : new HistoryRecorder(region, origin, entryCommand.featureLevel, kept);
  }

  /** Takes values that a scan has found, so that they are not read again, nor cached. Throws CORRUPTION. */
  addScanned(rows: readonly KvEntry[]): void {
    for (const { key, value } of rows) decodeEnvelope(key, value);
    this.#scanned = new Map(rows.map(({ key, value }) => [key, value]));
  }

  /** Loads and verifies the keys' values and history rows, so that apply does not fail halfway. Throws CORRUPTION. */
  readAhead(onPause: (workedMs: number) => void = () => undefined): Promise<void> | undefined {
    const { overlay, env } = this.#region.context;
    const keys = [...new Set(this.#keys)].sort();
    const [valueKeys, historyKeys] = [keys.map((key) => DATA + key), keys.map((key) => HISTORY + key)];
    const read = (key: string, at: number): void => {
      const rows = this.#read(valueKeys[at] ?? "", historyKeys[at] ?? "");
      this.#readBytes += (rows.value?.length ?? 0) + (rows.history?.length ?? 0);
      if (this.#readBytes <= MAX_ENTRY_BYTES) this.#ahead.set(key, rows);
    };
    const readAll = (): Promise<void> | undefined => eachInSlices(env, keys, read, onPause);
    const engineKeys = this.#scanned ? historyKeys : [...valueKeys, ...historyKeys];
    return overlay.prefetch(engineKeys, "high")?.then(readAll) ?? readAll();
  }

  /** Whether the command is within the entry's limit. If not, its client must retry. */
  admits(command: Command): boolean {
    return this.#writtenBytes <= MAX_ENTRY_BYTES || !writtenKeys(command, this.#featureLevel).some(this.#isKept);
  }

  /** Whether all puts of a pack are within the entry's limit. */
  admitsPack(pack: Command): boolean {
    if (this.#clock !== undefined) return this.#readBytes <= MAX_ENTRY_BYTES;
    // At level 14 each rewrites all versions of its key, even if it repeats a key.
    const { overlay } = this.#region.context;
    let bytes = this.#writtenBytes;
    for (const key of writtenKeys(pack, this.#featureLevel).filter(this.#isKept))
      bytes += (overlay.get(DATA + key)?.length ?? 0) + (overlay.get(HISTORY + key)?.length ?? 0);
    return bytes <= MAX_ENTRY_BYTES;
  }

  /**
   * The history rows for the next revision, which has not been written yet. `committed` is the origin of a transaction
   * that is being resolved, and `sink` is charged for the bytes.
   */
  rowsFor(rows: readonly Row[], committed?: Origin | null, sink?: ReplySink): Row[] {
    const history: Row[] = [];
    for (const row of lastWrites(rows)) this.#add(history, row, committed, sink);
    return history;
  }

  /** Like {@link HistoryRecorder.rowsFor}, for many rows. */
  async rowsInSlices(rows: readonly Row[], committed?: Origin | null, sink?: ReplySink): Promise<Row[]> {
    const history: Row[] = [];
    const add = (row: Row): void => this.#add(history, row, committed, sink);
    await eachInSlices(this.#region.context.env, lastWrites(rows), add, () => undefined);
    return history;
  }

  readonly #isKept = (key: string): boolean => this.#region.policies.at(key).some(keepsHistory);

  #add(history: Row[], row: Row, committed: Origin | null | undefined, sink: ReplySink | undefined): void {
    const { context, time, policies, revision } = this.#region;
    const [key, isValue] = [row.key.slice(1), row.key.startsWith(DATA)];
    const retention = isValue || isPendingWrite(row) ? retentionOf(policies.at(key)) : undefined;
    if (retention === undefined) return;
    const before = this.#ahead.get(key) ?? this.#read(DATA + key, HISTORY + key);
    this.#ahead.delete(key);
    const write: KeyWrite = {
      key,
      retention,
      stored: storedHistory(before.history, time.timestamp),
      current: currentValueOf(before.value, time.timestamp),
      next: isValue ? currentValueOf(row.envelope, time.timestamp) : undefined,
      kind: isValue ? (committed ? "resolve" : "write") : "intent",
      origin: committed ?? this.#origin,
      revision: revision + 1,
    };
    const rows = this.#clock
      ? recordWrite(context.overlay, write, this.#clock)
      : recordInOneRow(write, this.#origin.timeMs, time.timestamp);
    let bytes = 0;
    for (const each of rows) {
      history.push(each);
      bytes += each.envelope?.length ?? 0;
    }
    this.#writtenBytes += bytes;
    sink?.onValuesRead?.(bytes);
  }

  #read(valueKey: string, historyKey: string): KeyRows {
    const { overlay } = this.#region.context;
    const value = this.#scanned?.get(valueKey) ?? verifiedRow(overlay, valueKey);
    return { value, history: verifiedRow(overlay, historyKey) };
  }
}

/**
 * A restore commits an intent, and adds the version to the key's history row, which must therefore exist. A procedure's
 * intents do not have their writes yet, so every exclusive one counts.
 */
function isPendingWrite({ key, envelope }: Row): boolean {
  return envelope !== undefined && key.startsWith(INTENTS) && TxnIntent.decode(valueIn(envelope)).id !== "";
}
