/** Validates the admin commands with which a backup agent fences its cluster and mirrors another's rows into it. */
import { EMPTY_BYTES, RheaError, decodeRowBlock, isInRange, toLatin1 } from "@rhea/common";
import {
  userKeyOf,
  CommandKind,
  Fence,
  FenceMode,
  LIMITS,
  MAX_RAISED_REVISION,
  Mirror,
  decodeLock,
  type Command,
  type StoredRow,
} from "@rhea/proto";
import { LOCKS, USER_NAMESPACES } from "../../format/keys.js";
import { checkKeyCount } from "./checks.js";
import { writesNothing } from "./writes.js";

const MAX_RECORD_LENGTH = 64 << 10;

export function decodeMirror({ value, key, endKey }: Command): Mirror & { readonly rows: readonly StoredRow[] } {
  const mirror = Mirror.decode(value ?? EMPTY_BYTES);
  const [start, end] = [toLatin1(key), toLatin1(endKey)];
  const rows: StoredRow[] = [];
  for (const row of decodeRowBlock(mirror.block)) {
    if (row.kind === "deleteRange" || !isInRange(userKeyOf(row.key), start, end))
      throw new Error("a row is outside of its range");
    checkKeyCount(rows.push(row), LIMITS.writtenKeys);
  }
  return { ...mirror, rows };
}

function checkMirror(command: Command): void {
  const { revision, rows } = decodeMirror(command);
  if (revision > MAX_RAISED_REVISION) throw new Error(`revision ${revision} is too high`);
  for (const row of rows) {
    if (!USER_NAMESPACES.some((namespace) => row.key.startsWith(namespace)))
      throw new Error("a row is of no known kind");
    if (row.kind === "delete") continue;
    const ttlMs = row.expiresAtMs;
    if (ttlMs !== Infinity && !(Number.isSafeInteger(ttlMs) && ttlMs > 0)) throw new Error(`a TTL is ${ttlMs} ms`);
    if (row.key.startsWith(LOCKS)) decodeLock(row.value);
  }
}

function checkFence({ key, value }: Command): void {
  const { mode, record } = Fence.decode(value ?? EMPTY_BYTES);
  if (!Object.values(FenceMode).includes(mode)) throw new Error(`mode ${mode} is unknown`);
  if (record !== null && (key.length > 0 || record.length > MAX_RECORD_LENGTH))
    throw new Error(`only the first region has a record, of up to ${MAX_RECORD_LENGTH} characters`);
}

function ruleFor(name: string, checkValue: (command: Command) => void, grows: boolean) {
  const check = (command: Command): void => {
    try {
      checkValue(command);
    } catch (cause) {
      throw new RheaError("INVALID_ARGUMENT", `a ${name} command is malformed: ${RheaError.from(cause).message}`, {
        cause,
      });
    }
  };
  return {
    from: "admin",
    keys: "range",
    conflicts: "none",
    passesFence: true,
    grows,
    // A mirror copies the values together with their history, and the primary has checked them.
    writes: writesNothing,
    check,
    readSet: (): string[] => [],
    decide: "unbatched",
  } as const;
}

export const STANDBY_RULES = {
  [CommandKind.CMD_FENCE]: ruleFor("fence", checkFence, false),
  [CommandKind.CMD_MIRROR]: ruleFor("mirror", checkMirror, true),
};
