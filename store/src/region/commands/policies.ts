/** Validates the commands that change policies and stored history. `../policies` and `../history` apply them. */
import { EMPTY_BYTES, RheaError, coversRange, prefixRange, toLatin1, type KeyRange } from "@rhea/common";
import {
  POLICY_LIMITS,
  VERSION_ROWS_LEVEL,
  CommandKind,
  LostInterval,
  KeyHistory,
  KeyPolicy,
  LIMITS,
  PolicyPart,
  policyProblem,
} from "@rhea/proto";
import type { Command } from "@rhea/proto";
import { checkEntries, checkKey, checkRange } from "./checks.js";
import { writesNothing } from "./writes.js";

function decode<T>(type: { decode(bytes: Uint8Array): T }, bytes: Uint8Array | null): T {
  try {
    return type.decode(bytes ?? EMPTY_BYTES);
  } catch (cause) {
    throw new RheaError("INVALID_ARGUMENT", "the bytes of a policy or a history are malformed", { cause });
  }
}

/** The policy of a CMD_SET_POLICY. Throws INVALID_ARGUMENT. */
export const policyIn = ({ value }: Command): KeyPolicy => decode(KeyPolicy, value);

/** UTF-8 has no byte 0xff, so a prefix always has an end. */
function rangeUnder(prefix: string): KeyRange {
  return prefixRange(toLatin1(Buffer.from(prefix)));
}

function checkPolicy(policy: KeyPolicy | null, { key, endKey }: Command): void {
  checkRange(key, endKey);
  const isWithin = policy !== null && coversRange(rangeUnder(policy.prefix), toLatin1(key), toLatin1(endKey));
  const problem = isWithin ? policyProblem(policy) : "the range is not under its prefix";
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `the policy is refused: ${problem}`);
}

function checkStoredHistories({ entries }: Command): void {
  for (const { key, value, ttlMs } of entries) {
    checkKey(key);
    const { index, versions } = decode(KeyHistory, value);
    // A restore may add an expiry and a transaction's write.
    if (index.length > 0 || versions.length > POLICY_LIMITS.maxVersions + 2)
      throw new RheaError("INVALID_ARGUMENT", `a history has an index, or too many versions (${versions.length})`);
    if (ttlMs < 1 || ttlMs > 2 * LIMITS.ttlMs) throw new RheaError("INVALID_ARGUMENT", `a history lasts ${ttlMs} ms`);
  }
}

const SHARED = { conflicts: "none", writes: writesNothing, readSet: (): string[] => [], decide: "unbatched" } as const;

export const POLICY_RULES = {
  [CommandKind.CMD_SET_POLICY]: {
    ...SHARED,
    from: "client",
    keys: "range",
    // A user that is over its quota must be able to shorten its history.
    grows: false,
    check: (command: Command) => checkPolicy(policyIn(command), command),
  },
  [CommandKind.CMD_PURGE_HISTORY]: {
    ...SHARED,
    from: "client",
    keys: "entries",
    // A transaction that has replaced the value leaves its version only when its intent is resolved.
    conflicts: "values",
    grows: false,
    check: (command: Command) => checkEntries(command, "purgeHistory"),
  },
  [CommandKind.CMD_TRIM_HISTORY]: {
    ...SHARED,
    level: VERSION_ROWS_LEVEL,
    from: "store",
    keys: "entries",
    grows: false,
    check: (command: Command) => checkEntries(command, "trimHistory"),
  },
  [CommandKind.CMD_RESTORE_POLICY]: {
    ...SHARED,
    from: "admin",
    keys: "range",
    passesFence: true,
    grows: false,
    check: (command: Command) => checkPolicy(decode(PolicyPart, command.value).policy, command),
  },
  [CommandKind.CMD_FINISH_POLICIES]: {
    ...SHARED,
    from: "admin",
    keys: "range",
    passesFence: true,
    grows: false,
    check: (command: Command) => void decode(LostInterval, command.value),
  },
  [CommandKind.CMD_RESTORE_HISTORY]: {
    ...SHARED,
    from: "admin",
    keys: "entries",
    grows: true,
    check: checkStoredHistories,
  },
} as const;
