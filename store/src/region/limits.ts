/** What a command may look like before it enters the log. Whoever passes here must never fail at apply for its form. */
import { RheaError } from "@rhea/common";
import { CommandKind, LIMITS, maxKeysOf, type Command } from "@rhea/proto";
import { SESSIONS_EXPIRE } from "../sessions/session-table.js";

/** Throws KEY_TOO_LARGE unless the key has 1..4096 bytes. */
export function checkKey(key: Uint8Array): void {
  if (key.length < 1 || key.length > LIMITS.keyBytes) {
    throw new RheaError("KEY_TOO_LARGE", `a key has ${key.length} bytes; 1 to ${LIMITS.keyBytes} are allowed`);
  }
}

/** Throws BATCH_TOO_LARGE for more keys than `most`. */
export function checkKeyCount(count: number, most: number): void {
  if (count > most)
    throw new RheaError("BATCH_TOO_LARGE", `a request has ${count} keys; at most ${most} are allowed: split the list`);
}

function checkValue(value: Uint8Array | null, kind: string): void {
  if (value === null) throw new RheaError("INVALID_ARGUMENT", `${kind} without a value`);
  if (value.length > LIMITS.valueBytes) {
    throw new RheaError(
      "VALUE_TOO_LARGE",
      `a value has ${value.length} bytes; at most ${LIMITS.valueBytes} are allowed`,
    );
  }
}

function checkEntries(command: Command, kind: string): void {
  if (command.entries.length === 0) throw new RheaError("INVALID_ARGUMENT", `${kind} without entries`);
  for (const { key, value } of command.entries) {
    checkKey(key);
    checkValue(value, kind);
  }
}

/** Checks kind, sizes and session fields of a command of `bytes` encoded bytes. Throws the caller's error. */
export function checkCommand(command: Command, bytes: number): void {
  if (bytes > LIMITS.commandBytes) {
    throw new RheaError(
      "BATCH_TOO_LARGE",
      `a command has ${bytes} bytes; at most ${LIMITS.commandBytes} are allowed: split the list`,
    );
  }
  checkKeyCount(command.entries.length, maxKeysOf(command.kind));
  if (command.clientId.length !== 0) checkSession(command);
  switch (command.kind) {
    case CommandKind.CMD_PUT:
    case CommandKind.CMD_PUT_IF_ABSENT:
    case CommandKind.CMD_GET_AND_PUT:
      checkKey(command.key);
      checkValue(command.value, "put");
      return;
    case CommandKind.CMD_COMPARE_AND_PUT:
      checkKey(command.key);
      if (command.value !== null) checkValue(command.value, "compareAndPut");
      return;
    case CommandKind.CMD_COMPARE_AND_PUT_ALL:
      checkEntries(command, "compareAndPutAll");
      return;
    case CommandKind.CMD_PUT_LIST:
      checkEntries(command, "putList");
      return;
    case CommandKind.CMD_DELETE_LIST:
      checkEntries(command, "deleteList");
      return;
    case CommandKind.CMD_DELETE:
    case CommandKind.CMD_RESET_SEQUENCE:
      checkKey(command.key);
      return;
    case CommandKind.CMD_GET_SEQUENCE:
      checkKey(command.key);
      if (command.step < 1) throw new RheaError("INVALID_ARGUMENT", `getSequence: step ${command.step} is below 1`);
      return;
    case CommandKind.CMD_DELETE_RANGE:
      checkRange(command.key, command.endKey);
      return;
    case CommandKind.CMD_SPLIT:
      if (command.split === null) throw new RheaError("INVALID_ARGUMENT", "split without its parameters");
      checkKey(command.split.splitKey);
      return;
    case CommandKind.CMD_NOOP:
    case CommandKind.CMD_VERIFY:
    case CommandKind.CMD_QUARANTINE:
    case CommandKind.CMD_EXPIRE_SESSIONS:
      return;
    case CommandKind.CMD_NONE:
    case CommandKind.CMD_MERGE:
    case CommandKind.CMD_LOCK:
    case CommandKind.CMD_KEEP_LEASE:
    case CommandKind.CMD_UNLOCK:
    case CommandKind.CMD_EXECUTE:
    case CommandKind.CMD_MERGE_PREPARE:
    case CommandKind.CMD_MERGE_COMMIT:
    case CommandKind.CMD_MERGE_ROLLBACK:
      break;
  }
  throw new RheaError("VERSION_UNSUPPORTED", `command kind ${command.kind} is not known to this store`);
}

/** The feature level that a command takes to be written. */
export function levelOf({ kind }: Command): number {
  if (kind === CommandKind.CMD_EXPIRE_SESSIONS) return SESSIONS_EXPIRE;
  return kind === CommandKind.CMD_VERIFY || kind === CommandKind.CMD_QUARANTINE ? 2 : 1;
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

function checkSession(command: Command): void {
  if (command.clientId.length !== 16) {
    throw new RheaError("INVALID_ARGUMENT", `a client id has ${command.clientId.length} bytes instead of 16`);
  }
  if (!Number.isSafeInteger(command.seq))
    throw new RheaError("INVALID_ARGUMENT", `no client can have come to command ${command.seq}`);
  if (command.seq < command.lowestOutstanding || command.seq - command.lowestOutstanding >= LIMITS.sessionWindow) {
    throw new RheaError(
      "INVALID_ARGUMENT",
      `command ${command.seq} is not within ${LIMITS.sessionWindow} of the client's lowest outstanding ${command.lowestOutstanding}`,
    );
  }
}
