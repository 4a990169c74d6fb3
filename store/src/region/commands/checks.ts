/**
 * Validates the form of commands and reads before they are proposed or served. Each check throws the error that the
 * client gets.
 */
import { RheaError } from "@rhea/common";
import { CommandKind, FINGERPRINT_BYTES, LIMITS, PACK_LIMITS, type Command } from "@rhea/proto";

/** Throws KEY_TOO_LARGE unless the key has 1..4096 bytes. */
export function checkKey(key: Uint8Array): void {
  if (key.length < 1 || key.length > LIMITS.keyBytes) {
    throw new RheaError("KEY_TOO_LARGE", `a key has ${key.length} bytes; 1 to ${LIMITS.keyBytes} are allowed`);
  }
}

/** Throws BATCH_TOO_LARGE for more keys than `max`. */
export function checkKeyCount(count: number, max: number): void {
  if (count > max)
    throw new RheaError("BATCH_TOO_LARGE", `a request has ${count} keys; at most ${max} are allowed: split the list`);
}

export function checkValue(value: Uint8Array | null, kind: string): void {
  if (value === null) throw new RheaError("INVALID_ARGUMENT", `${kind} without a value`);
  if (value.length > LIMITS.valueBytes) {
    throw new RheaError(
      "VALUE_TOO_LARGE",
      `a value has ${value.length} bytes; at most ${LIMITS.valueBytes} are allowed`,
    );
  }
}

export function checkEntries(command: Command, kind: string): void {
  if (command.entries.length === 0) throw new RheaError("INVALID_ARGUMENT", `${kind} without entries`);
  const compares =
    command.kind === CommandKind.CMD_COMPARE_AND_PUT_ALL || command.kind === CommandKind.CMD_COMPARE_AND_WRITE_ALL;
  for (const { key, value, expect, remove, ttlMs, ops, revision } of command.entries) {
    checkKey(key);
    checkValue(value, kind);
    if (ttlMs !== 0) throw new RheaError("INVALID_ARGUMENT", `${kind}: an entry has a TTL: set it on the command`);
    if (ops !== 0) throw new RheaError("INVALID_ARGUMENT", `${kind}: an entry has ops, which need CMD_TRANSACTION`);
    if (revision !== 0)
      throw new RheaError("INVALID_ARGUMENT", `${kind}: an entry has a revision, which needs CMD_TRANSACTION`);
    if (expect !== null && !compares)
      throw new RheaError("INVALID_ARGUMENT", `${kind}: an entry has expect, which needs CMD_COMPARE_AND_PUT_ALL`);
    if (remove && command.kind !== CommandKind.CMD_COMPARE_AND_WRITE_ALL)
      throw new RheaError("INVALID_ARGUMENT", `${kind}: an entry has remove, which needs CMD_COMPARE_AND_WRITE_ALL`);
  }
}

const PACK_FIELDS: ReadonlySet<string> = new Set([
  "kind",
  "clientId",
  "seq",
  "seqs",
  "lowestOutstanding",
  "issuedAt",
  "entries",
]);

/**
 * It checks the keys last, because a pack with a bad key is still unpacked, and each put then gets its other fields.
 */
export function checkPack(pack: Command): void {
  const isSet = (field: unknown): boolean => (field instanceof Uint8Array ? field.length > 0 : Boolean(field));
  const hasStrayField =
    Object.entries(pack).some(([name, field]) => !PACK_FIELDS.has(name) && isSet(field)) ||
    pack.entries.some(
      ({ expect, remove, ttlMs, ops, revision }) => expect !== null || remove || ttlMs + ops + revision > 0,
    );
  if (hasStrayField) throw new RheaError("INVALID_ARGUMENT", "a pack takes only a session, and keys with their values");
  const bytes = pack.entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  if (bytes > PACK_LIMITS.bytes)
    throw new RheaError("BATCH_TOO_LARGE", `a pack has ${bytes} bytes; at most ${PACK_LIMITS.bytes} are allowed`);
  if (pack.seqs.length > 0) checkSeqs(pack);
  else checkSession({ ...pack, seq: pack.seq + Math.max(0, pack.entries.length - 1) });
  checkEntries(pack, "a pack");
}

function checkSeqs(pack: Command): void {
  const { seq, seqs, entries } = pack;
  if (seqs.length !== entries.length)
    throw new RheaError("INVALID_ARGUMENT", `a pack has ${entries.length} puts, but ${seqs.length} seqs`);
  if (seqs[0] !== seq)
    throw new RheaError("INVALID_ARGUMENT", `a pack has seq ${seq}, but the first of its seqs is ${seqs[0]}`);
  if (new Set(seqs).size < seqs.length) throw new RheaError("INVALID_ARGUMENT", "two puts of a pack have the same seq");
  checkSession({ ...pack, seq: Math.min(...seqs) });
  checkSession({ ...pack, seq: Math.max(...seqs) });
}

/** Throws INVALID_ARGUMENT for a TTL that is too long, or on a command that writes no value. */
export function checkTtl({ kind, ttlMs }: Command, isTaken: boolean): void {
  if (ttlMs === 0) return;
  if (!isTaken) throw new RheaError("INVALID_ARGUMENT", `a command of kind ${kind} takes no TTL`);
  if (ttlMs > LIMITS.ttlMs)
    throw new RheaError("INVALID_ARGUMENT", `a TTL of ${ttlMs} ms; at most ${LIMITS.ttlMs} are allowed`);
}

/** Throws INVALID_ARGUMENT unless start < end; an empty end is the end of the keyspace. */
export function checkRange(start: Uint8Array, end: Uint8Array): void {
  if (start.length > LIMITS.keyBytes || end.length > LIMITS.keyBytes) {
    throw new RheaError("KEY_TOO_LARGE", `a bound of a range is over ${LIMITS.keyBytes} bytes`);
  }
  if (end.length > 0 && Buffer.compare(start, end) >= 0) {
    throw new RheaError("INVALID_ARGUMENT", "a range needs start < end; an absent end is the end of the keyspace");
  }
}

/**
 * Why a client's command would delete keys only because a field is unset, if it would. Logs of earlier levels hold such
 * commands, so apply still takes them.
 */
export function implicitDeletion({ kind, key, value, endKey, openStart, openEnd }: Command): RheaError | undefined {
  const refusal = (why: string): RheaError =>
    new RheaError("INVALID_ARGUMENT", `${why} (release 0.5.0 and earlier send it so: upgrade such a client)`);
  if (kind === CommandKind.CMD_COMPARE_AND_PUT && value === null)
    return refusal("compareAndPut without a value: delete with CMD_COMPARE_AND_WRITE_ALL and remove");
  if (kind !== CommandKind.CMD_DELETE_RANGE) return undefined;
  if ((key.length === 0) !== openStart) return refusal("a range deletion needs exactly one of key and open_start");
  if ((endKey.length === 0) !== openEnd) return refusal("a range deletion needs exactly one of end_key and open_end");
  return undefined;
}

/** A merged region could not tell one part of such a list from another by their common idempotency key. */
const DIVISIBLE_LISTS: ReadonlySet<CommandKind> = new Set([
  CommandKind.CMD_PUT_LIST,
  CommandKind.CMD_DELETE_LIST,
  CommandKind.CMD_COMPARE_AND_PUT_ALL,
  CommandKind.CMD_COMPARE_AND_WRITE_ALL,
]);

export function checkSession(command: Command): void {
  if (command.clientId.length !== 16) {
    throw new RheaError("INVALID_ARGUMENT", `a client id has ${command.clientId.length} bytes instead of 16`);
  }
  if (command.idempotency !== null) {
    if (command.idempotency.fingerprint.length !== FINGERPRINT_BYTES)
      throw new RheaError("INVALID_ARGUMENT", `an idempotency key needs a fingerprint of ${FINGERPRINT_BYTES} bytes`);
    if (DIVISIBLE_LISTS.has(command.kind))
      throw new RheaError("INVALID_ARGUMENT", "a list takes no idempotency key: send it as a transaction");
  }
  if (!Number.isSafeInteger(command.seq))
    throw new RheaError("INVALID_ARGUMENT", `no client can have reached command ${command.seq}`);
  if (command.seq < command.lowestOutstanding || command.seq - command.lowestOutstanding >= LIMITS.sessionWindow) {
    throw new RheaError(
      "INVALID_ARGUMENT",
      `command ${command.seq} is not within ${LIMITS.sessionWindow} of the client's lowest outstanding ${command.lowestOutstanding}`,
    );
  }
}
