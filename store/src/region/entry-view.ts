/**
 * Prefetches and caches the values that one raft entry's commands read, and limits their total size. Deterministic
 * across replicas.
 *
 * Call `readAhead` first, `admits` before each command, and `forget` for each key that a command writes, so that later
 * commands see the write. The limits decide which commands take effect, so changing them needs a feature level.
 */
import { rulesAt, TRANSACTION_LIMITS, type Command } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { eachInSlices } from "../base/time-slices.js";
import { decodeEnvelope, expiryOf, revisionOf } from "../format/value-envelope.js";
import type { KvEngine } from "../kv/engine.js";
import type { View } from "./commands/decision.js";
import { ruleOf } from "./commands/table.js";
import { readsMetadata } from "./transactions/operations.js";

/** An entry stops reading after this much was read or returned: a thousand small commands could each read 6 MiB. */
const MAX_BYTES = 2 << 20;

const readKeysOf = (command: Command): readonly string[] => ruleOf(command).readSet(command);

export class EntryView {
  /** The lengths of all values that `get` has given, or found expired. */
  viewedBytes = 0;
  readonly #state: Pick<KvEngine, "get">;
  readonly #maxBytes: number;
  readonly #timestamp: number;
  /** Values that were read and not written since, by engine key. */
  readonly #known = new Map<string, Buffer | undefined>();
  /** Expiry time and length of the cached values that have a TTL. */
  #expiring: Map<string, { readonly expiresAt: number; readonly bytes: number }> | undefined;
  #revisions: Map<string, number> | undefined;
  /** Keys that were skipped because the limit was reached. */
  readonly #unread = new Set<string>();
  #returnedBytes = 0;
  #isFirstRefused = false;

  /** `timestamp`: region time at the entry. */
  constructor(state: Pick<KvEngine, "get">, featureLevel: number, timestamp: number) {
    this.#timestamp = timestamp;
    this.#state = state;
    this.#maxBytes = rulesAt(featureLevel).boundsReads ? MAX_BYTES : Infinity;
  }

  /**
   * Prefetches the commands' keys in key order, yielding if that is slow. Undefined commands were already rejected. All
   * reads precede all writes, so a read error never leaves an entry half applied. Throws CORRUPTION.
   */
  readAhead(
    env: StoreEnvironment,
    commands: readonly (Command | undefined)[],
    entryBytes: number,
    onPause: (workedMs: number) => void,
  ): Promise<void> | undefined {
    if (commands.every((command) => command === undefined || readKeysOf(command).length === 0)) return undefined;
    const [first, ...others] = commands;
    const ofOthers = new Set<string>();
    for (const command of others) if (command !== undefined) for (const key of readKeysOf(command)) ofOthers.add(key);
    const viewed = first === undefined ? [] : readKeysOf(first);
    const ofFirst = viewed.length > 1 ? viewed.toSorted() : [];
    const versionedBytes = first?.entries.some(readsMetadata) === true ? TRANSACTION_LIMITS.versionedBytes : 0;
    const enoughBytes = ((first && ruleOf(first).viewedBytes) ?? entryBytes) + versionedBytes;
    let [firstBytes, expiredBytes, bytes] = [0, 0, 0];
    // The first command's comparisons stop at the first mismatch, so they never need more bytes than the entry has.
    // Expired values all match "absent", and so need a separate limit.
    const readForFirst = (key: string): void => {
      if (firstBytes > enoughBytes) return;
      this.#isFirstRefused ||= expiredBytes > this.#maxBytes;
      if (this.#isFirstRefused) return;
      const value = this.get(key);
      if (value === undefined) expiredBytes += this.#expiredBytes(key);
      else firstBytes += value.length;
    };
    const read = (key: string, at: number): void => {
      if (at < ofFirst.length) readForFirst(key);
      else if (bytes > this.#maxBytes) this.#unread.add(key);
      else bytes += this.get(key)?.length ?? this.#expiredBytes(key);
    };
    return eachInSlices(env, [...ofFirst, ...[...ofOthers].sort()], read, onPause);
  }

  /** Whether the command at this position is within the read limit. If not, its client must retry. */
  admits(command: Command, position: number): boolean {
    const hasCapacity = this.#returnedBytes <= this.#maxBytes;
    if (position === 0) return !this.#isFirstRefused;
    if (hasCapacity && this.#unread.size === 0) return true;
    return readKeysOf(command).every((key) => hasCapacity && !this.#unread.has(key));
  }

  readonly get: View = (key) => {
    if (!this.#known.has(key)) this.#known.set(key, this.#read(key));
    const value = this.#known.get(key);
    this.viewedBytes += value?.length ?? this.#expiredBytes(key);
    return value;
  };

  /** The revision that wrote the value that `get` has just given. */
  readonly revisionOf = (key: string): number | undefined => this.#revisions?.get(key);

  /** The expiry time of the value that `get` has just returned; undefined if it has none or the key is absent. */
  readonly expiryOf = (key: string): number | undefined =>
    this.#known.get(key) === undefined ? undefined : this.#expiring?.get(key)?.expiresAt;

  /** What was read ahead for a command, which costs time even if it turns out to be a duplicate. */
  bytesFor(command: Command): number {
    return readKeysOf(command).reduce((sum, key) => sum + (this.#known.get(key)?.length ?? 0), 0);
  }

  /** Records that a command's result has a value of this many bytes, or that it has copied as many. */
  noteReturned(bytes: number): void {
    this.#returnedBytes += bytes;
  }

  /** The keys of a command whose rows were read, and had expired. */
  expiredKeys(command: Command): string[] {
    return readKeysOf(command).filter((key) => this.#known.get(key) === undefined && this.#expiring?.has(key));
  }

  /** Records that a command has written the key. */
  forget(key: string): void {
    if (this.#known.size > 0) this.#known.delete(key);
    this.#expiring?.delete(key);
  }

  /** The size of an expired value, which counts as absent but still had to be read. */
  #expiredBytes(key: string): number {
    return this.#expiring?.get(key)?.bytes ?? 0;
  }

  #read(key: string): Buffer | undefined {
    const envelope = this.#state.get(key);
    if (envelope === undefined) return undefined;
    const value = decodeEnvelope(key, envelope);
    (this.#revisions ??= new Map()).set(key, revisionOf(envelope));
    const expiresAt = expiryOf(envelope);
    if (expiresAt !== Infinity) (this.#expiring ??= new Map()).set(key, { expiresAt, bytes: value.length });
    return expiresAt > this.#timestamp ? value : undefined;
  }
}
