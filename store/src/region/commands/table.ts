/**
 * The command table: how each kind of write command is validated, authorized and evaluated. A kind without a rule does
 * not compile.
 */
import { RheaError, prefixedLatin1 } from "@rhea/common";
import { MIN_LEVEL, CommandKind, LIMITS, TxnStepKind, maxKeysOf, type Command, type KeyValue } from "@rhea/proto";
import { DATA, SEQUENCES } from "../../format/keys.js";
import {
  checkEntries,
  checkKey,
  checkKeyCount,
  checkPack,
  checkRange,
  checkSession,
  checkTtl,
  checkValue,
} from "./checks.js";
import { CLAIM_RULE } from "./claim.js";
import {
  NOT_APPLIED,
  append,
  applied,
  encodeSequence,
  inKeyOrder,
  matches,
  takeSequence,
  type Change,
  type Decision,
  type ApplyContext,
  type View,
} from "./decision.js";
import { EXECUTE_RULE } from "./execute.js";
import { INVOKE_RULE } from "./invoke.js";
import { BREAK_LOCK_RULE, LOCK_RULES } from "./locks.js";
import { POLICY_RULES } from "./policies.js";
import { RAISE_RULES } from "./raise.js";
import { RENEW_RULE } from "./renew.js";
import { CROSS_REGION_KINDS, isPut } from "../transactions/operations.js";
import { STEP_RULES, TRANSACTION_RULE } from "../transactions/rules.js";
import { STANDBY_RULES } from "./standby.js";
import { computeOf, deleteOf, putOf, writesNothing, type Write, type Writes } from "./writes.js";

/** What a kind of command means. */
export interface CommandRule {
  /** The feature level that must be in effect before it enters a log. Default `MIN_LEVEL`. */
  readonly level?: number;
  /** Who may propose it. `store` is the region's leader, acting for PD or an administrator. */
  readonly from: "client" | "admin" | "store" | "nobody";
  /**
   * Where its keys are: in `key`, in `entries`, or from `key` to `endKey`. Grants and the region's range are checked
   * against them.
   */
  readonly keys: "key" | "entries" | "range" | "none";
  /**
   * What it changes under `keys`, which decides the transactions that it waits for: the values, a value's TTL, a lock's
   * owner, or nothing that they guard. `prepare` and `commit` are their own steps. A change needs a feature level.
   */
  readonly conflicts: "values" | "ttl" | "lock" | "prepare" | "commit" | "none";
  /**
   * All that it may write for a client. Rules, protected keys and quotas are checked against this, and history is read
   * for these keys.
   */
  readonly writes: Writes;
  /** Set if a fenced region takes it. A change needs a feature level. */
  readonly passesFence?: true;
  /** Whether it can make the store larger: a full disk refuses it. */
  readonly grows: boolean;
  /**
   * Present if the command accepts `ttlMs`. Says what happens to a key's existing expiry when the command has no TTL.
   * `updates`: as `keeps`, but as `clears` without `keepsTtls`. `extends`: it must have one, and `decide` sets the
   * expiry.
   */
  readonly ttl?: "clears" | "keeps" | "updates" | "extends";
  /** Whether the command rewrites the values that it reads. */
  readonly copies?: boolean;
  /** Set for blind writes, which do not read the old value. A watched region reads it first. */
  readonly blindly?: "puts" | "deletes";
  /** Throws the caller's error, before the log. What passes must never fail at apply because of its form. */
  readonly check: (command: Command) => void;
  /**
   * The engine keys that `decide` reads, which are prefetched. They count against the entry's read limit
   * (`entry-view.ts`), which decides the commands that take effect, so changing them needs a feature level.
   */
  readonly readSet: (command: Command) => readonly string[];
  /** `decide` reads its keys in order, and stops after this many bytes. Default: the size of its raft entry. */
  readonly viewedBytes?: number;
  /**
   * Computes the result and the writes. `unbatched`: the command is slow or changes the epoch, so it gets its own entry
   * and a handler in `apply/standalone.ts`. `keyspace`: the region's etcd keyspace applies it. `pack`: its puts are
   * applied one by one.
   */
  readonly decide:
    | ((view: View, command: Command, context: ApplyContext) => Decision)
    | "unbatched"
    | "keyspace"
    | "pack";
}

const NO_KEYS: readonly string[] = [];
const NO_VALUE = Buffer.alloc(0);
const nothing = (): readonly string[] => NO_KEYS;
const dataKey = ({ key }: { readonly key: Uint8Array }): string => prefixedLatin1(DATA, key);
const sequenceKey = ({ key }: Command): string => prefixedLatin1(SEQUENCES, key);
const put = (item: Pick<Command, "key" | "value">): Change => ({ key: dataKey(item), value: item.value ?? NO_VALUE });
const remove = (item: { readonly key: Uint8Array }): Change => ({ key: dataKey(item), value: undefined });

function checkPut({ key, value }: Command): void {
  checkKey(key);
  checkValue(value, "put");
}

function refuseKind({ kind }: Command): never {
  throw new RheaError("VERSION_UNSUPPORTED", `command kind ${kind} is not known to this store; upgrade it`);
}

const putsKey: Writes = (command) => [putOf(command)];
const putsEntries: Writes = ({ entries }) => entries.map(putOf);

const WRITES = { from: "client", conflicts: "values", grows: true } as const;
const PUTS = { ...WRITES, ttl: "clears" } as const;
const UPDATES = { ...WRITES, ttl: "updates" } as const;
const DELETES = { ...WRITES, grows: false, readSet: nothing } as const;
const KEYLESS = { keys: "none", conflicts: "none", grows: false, writes: writesNothing, readSet: nothing } as const;
const OWN = { ...KEYLESS, from: "store", decide: "unbatched" } as const;
const UPKEEP = { ...OWN, passesFence: true } as const;
const MERGES = { ...UPKEEP, check: nothing } as const;
/** Reserved, or of a later version. A replica that meets one in its log stops: it must not guess. */
const RESERVED: CommandRule = {
  ...WRITES,
  from: "nobody",
  conflicts: "none",
  keys: "key",
  writes: writesNothing,
  check: refuseKind,
  readSet: nothing,
  decide: (_, command) => refuseKind(command),
};

function comparesAll(isDelete: (entry: KeyValue) => boolean): CommandRule {
  return {
    ...UPDATES,
    keys: "entries",
    writes: ({ entries }) => entries.map((entry) => (isDelete(entry) ? deleteOf(entry) : putOf(entry))),
    check: (command) => checkEntries(command, "compareAndPutAll"),
    readSet: ({ entries }) => entries.map(dataKey),
    decide: (view, { entries }) =>
      inKeyOrder(entries).every((entry) => matches(view(dataKey(entry)), entry.expect))
        ? applied(entries.map((entry) => (isDelete(entry) ? remove(entry) : put(entry))))
        : NOT_APPLIED,
  };
}

const RULES = {
  [CommandKind.CMD_PUT]: {
    ...PUTS,
    blindly: "puts",
    keys: "key",
    writes: putsKey,
    check: checkPut,
    readSet: nothing,
    decide: (_, command) => applied([put(command)]),
  },
  [CommandKind.CMD_PUT_IF_ABSENT]: {
    ...PUTS,
    keys: "key",
    writes: putsKey,
    check: checkPut,
    readSet: (command) => [dataKey(command)],
    decide: (view, command) => {
      const value = view(dataKey(command));
      return value === undefined ? applied([put(command)]) : { result: { applied: false, value }, changes: [] };
    },
  },
  [CommandKind.CMD_GET_AND_PUT]: {
    ...UPDATES,
    keys: "key",
    writes: putsKey,
    check: checkPut,
    readSet: (command) => [dataKey(command)],
    decide: (view, command) => ({
      result: { applied: true, value: view(dataKey(command)) ?? null },
      changes: [put(command)],
    }),
  },
  [CommandKind.CMD_COMPARE_AND_PUT]: {
    ...UPDATES,
    keys: "key",
    writes: (command) => [command.value === null ? deleteOf(command) : putOf(command)],
    check: ({ key, value }) => {
      checkKey(key);
      if (value !== null) checkValue(value, "compareAndPut");
    },
    readSet: (command) => [dataKey(command)],
    decide: (view, command) => {
      const key = dataKey(command);
      return matches(view(key), command.expect) ? applied([{ key, value: command.value ?? undefined }]) : NOT_APPLIED;
    },
  },
  [CommandKind.CMD_COMPARE_AND_PUT_ALL]: comparesAll(() => false),
  [CommandKind.CMD_COMPARE_AND_WRITE_ALL]: comparesAll((entry) => entry.remove),
  [CommandKind.CMD_MERGE]: {
    ...WRITES,
    ttl: "keeps",
    copies: true,
    keys: "key",
    writes: (command) => [computeOf(command)],
    check: ({ key, value }) => {
      checkKey(key);
      checkValue(value, "merge");
    },
    readSet: (command) => [dataKey(command)],
    decide: (view, command) => append(view, dataKey(command), command.value ?? NO_VALUE),
  },
  [CommandKind.CMD_PUT_LIST]: {
    ...PUTS,
    blindly: "puts",
    keys: "entries",
    writes: putsEntries,
    check: (command) => checkEntries(command, "putList"),
    readSet: nothing,
    decide: (_, { entries }) => applied(entries.map(put)),
  },
  [CommandKind.CMD_PUT_EACH]: {
    ...WRITES,
    blindly: "puts",
    keys: "entries",
    writes: putsEntries,
    check: checkPack,
    readSet: nothing,
    decide: "pack",
  },
  [CommandKind.CMD_GET_SEQUENCE]: {
    ...WRITES,
    conflicts: "none",
    keys: "key",
    writes: ({ key }) => [{ kind: "sequence", key }],
    check: ({ key, step }) => {
      checkKey(key);
      if (step < 1) throw new RheaError("INVALID_ARGUMENT", `getSequence: step ${step} is below 1`);
    },
    readSet: (command) => [sequenceKey(command)],
    decide: (view, command, context) => takeSequence(view, sequenceKey(command), command.step, context),
  },
  [CommandKind.CMD_DELETE]: {
    ...DELETES,
    blindly: "deletes",
    keys: "key",
    writes: (command) => [deleteOf(command)],
    check: ({ key }) => checkKey(key),
    decide: (_, command) => applied([remove(command)]),
  },
  [CommandKind.CMD_DELETE_LIST]: {
    ...DELETES,
    blindly: "deletes",
    keys: "entries",
    writes: ({ entries }) => entries.map(deleteOf),
    check: (command) => checkEntries(command, "deleteList"),
    decide: (_, { entries }) => applied(entries.map(remove)),
  },
  [CommandKind.CMD_DELETE_RANGE]: {
    ...DELETES,
    keys: "range",
    writes: ({ key, endKey }) => [{ kind: "deleteRange", key, endKey }],
    check: ({ key, endKey, expect }) => {
      checkRange(key, endKey);
      if (expect !== null) checkKey(expect);
    },
    decide: "unbatched",
  },
  [CommandKind.CMD_RESET_SEQUENCE]: {
    ...DELETES,
    conflicts: "none",
    keys: "key",
    writes: writesNothing,
    check: ({ key }) => checkKey(key),
    // Without a row, the sequence would restart at the floor.
    decide: (_, command, { sequenceFloor = 0 }) =>
      applied([{ key: sequenceKey(command), value: sequenceFloor === 0 ? undefined : encodeSequence(0) }]),
  },
  [CommandKind.CMD_RENEW]: RENEW_RULE,
  ...LOCK_RULES,
  [CommandKind.CMD_BREAK_LOCK]: BREAK_LOCK_RULE,
  ...RAISE_RULES,
  ...STANDBY_RULES,
  ...POLICY_RULES,
  [CommandKind.CMD_EXECUTE]: EXECUTE_RULE,
  [CommandKind.CMD_INVOKE]: INVOKE_RULE,
  [CommandKind.CMD_CLAIM]: CLAIM_RULE,
  [CommandKind.CMD_TRANSACTION]: TRANSACTION_RULE,
  [CommandKind.CMD_NOOP]: { ...WRITES, ...KEYLESS, passesFence: true, check: nothing, decide: () => applied([]) },
  [CommandKind.CMD_SPLIT]: {
    ...UPKEEP,
    check: ({ split }) => {
      if (split === null) throw new RheaError("INVALID_ARGUMENT", "split without its parameters");
      for (const { splitKey } of [split, ...split.furtherChildren]) checkKey(splitKey);
    },
  },
  [CommandKind.CMD_VERIFY]: { ...UPKEEP, check: nothing },
  [CommandKind.CMD_QUARANTINE]: { ...UPKEEP, check: nothing },
  [CommandKind.CMD_EXPIRE_SESSIONS]: { ...UPKEEP, check: nothing },
  [CommandKind.CMD_SWEEP]: { ...OWN, check: nothing },
  [CommandKind.CMD_KEEP_CHANGES]: { ...OWN, check: nothing },
  [CommandKind.CMD_NONE]: RESERVED,
  [CommandKind.CMD_KEYSPACE]: { ...OWN, check: nothing, decide: "keyspace" },
  [CommandKind.CMD_MERGE_RESERVE]: MERGES,
  [CommandKind.CMD_MERGE_PREPARE]: MERGES,
  [CommandKind.CMD_MERGE_COMMIT]: MERGES,
  [CommandKind.CMD_MERGE_REFUSE]: MERGES,
  [CommandKind.CMD_MERGE_ROLLBACK]: MERGES,
  [CommandKind.CMD_MERGE_RELEASE]: MERGES,
} satisfies Record<CommandKind, CommandRule>;

/** The wire can carry any number. */
const BY_NUMBER: Partial<Record<number, CommandRule>> = RULES;
const BY_STEP: Partial<Record<number, CommandRule>> = STEP_RULES satisfies Record<TxnStepKind, CommandRule>;

/** The kinds that get an entry of their own. */
export type StandaloneKind = {
  [K in CommandKind]: (typeof RULES)[K]["decide"] extends "unbatched" ? K : never;
}[CommandKind];

export function ruleOf({ kind, txn }: Command): CommandRule {
  return (txn === null ? BY_NUMBER[kind] : BY_STEP[txn.kind]) ?? RESERVED;
}

/**
 * Whether a full disk refuses the command. It never refuses the steps of a transaction after the prepare, which release
 * locks.
 */
export function needsSpace(command: Command): boolean {
  const { kind, txn, entries } = command;
  if (kind !== CommandKind.CMD_TRANSACTION) return ruleOf(command).grows;
  return (txn === null || txn.kind === TxnStepKind.TXN_PREPARE) && entries.some(isPut);
}

/** The feature level that must be in effect before the command enters a log. */
export function levelOf(command: Command): number {
  return ruleOf(command).level ?? MIN_LEVEL;
}

export const writesOf = (command: Command): readonly Write[] => ruleOf(command).writes(command);

export function needsOwnEntry(command: Command): command is Command & { readonly kind: StandaloneKind } {
  return ruleOf(command).decide === "unbatched";
}

export const passesFence = (command: Command): boolean => ruleOf(command).passesFence === true;

/** Such commands share an entry with no other kind. */
export const isKeyspaceCommand = ({ kind }: Command): boolean => kind === CommandKind.CMD_KEYSPACE;

/** Checks kind, sizes and session fields of a command of `bytes` encoded bytes. Throws the caller's error. */
export function checkCommand(command: Command, bytes: number): void {
  // A step derives from a command that has been checked, and may be slightly larger.
  if (command.txn !== null) {
    ruleOf(command).check(command);
    return;
  }
  // An etcd keyspace enforces its own limit, which may be higher.
  if (bytes > LIMITS.commandBytes && !isKeyspaceCommand(command) && command.kind !== CommandKind.CMD_MIRROR) {
    throw new RheaError(
      "BATCH_TOO_LARGE",
      `a command has ${bytes} bytes; at most ${LIMITS.commandBytes} are allowed: split the list`,
    );
  }
  checkKeyCount(command.entries.length, maxKeysOf(command.kind));
  const { check, keys, from, ttl } = ruleOf(command);
  if (command.clientId.length !== 0 || (command.idempotency !== null && from !== "store")) checkSession(command);
  check(command);
  const hasOwnFields = command.split !== null || command.verify !== null || command.quarantine !== null;
  const hasStrayField =
    (command.withRevisions && command.kind !== CommandKind.CMD_TRANSACTION) ||
    (command.crossRegion && !CROSS_REGION_KINDS.has(command.kind)) ||
    (command.lock !== null && !(command.kind in LOCK_RULES)) ||
    (command.ifRevision !== null &&
      command.kind !== CommandKind.CMD_RENEW &&
      command.kind !== CommandKind.CMD_BREAK_LOCK) ||
    (command.clearTtl && (command.ttlMs > 0 || (ttl !== "keeps" && ttl !== "updates"))) ||
    (command.expect !== null &&
      command.kind !== CommandKind.CMD_COMPARE_AND_PUT &&
      command.kind !== CommandKind.CMD_DELETE_RANGE &&
      command.kind !== CommandKind.CMD_SET_POLICY) ||
    ((command.openStart || command.openEnd) && command.kind !== CommandKind.CMD_DELETE_RANGE) ||
    (command.seqs.length > 0 && command.kind !== CommandKind.CMD_PUT_EACH) ||
    (command.applier !== "" && command.kind !== CommandKind.CMD_TRANSACTION) ||
    (command.handler !== "" && command.kind !== CommandKind.CMD_INVOKE) ||
    (command.procedure !== null && command.kind !== CommandKind.CMD_EXECUTE);
  // Reject unused fields, which would take memory and log space without counting against any limit.
  if ((keys !== "entries" && command.entries.length > 0) || (from !== "store" && hasOwnFields) || hasStrayField)
    throw new RheaError("INVALID_ARGUMENT", `a command of kind ${command.kind} has fields of another kind`);
  checkTtl(command, ttl !== undefined);
  if (command.extension.length > 0)
    throw new RheaError("VERSION_UNSUPPORTED", "this store knows no extensions of commands; upgrade it");
}

/** Throws VERSION_UNSUPPORTED where {@link decide} would. */
export function requireDecidable(command: Command): void {
  const rule = ruleOf(command);
  if (rule === RESERVED || rule.decide === "unbatched" || rule.decide === "keyspace") refuseKind(command);
}

/**
 * Decides a command from a view of the state. Throws VERSION_UNSUPPORTED for an unknown kind, and for one that needs
 * its own entry.
 */
export function decide(view: View, command: Command, context: ApplyContext): Decision {
  const rule = ruleOf(command);
  return typeof rule.decide === "string" ? refuseKind(command) : rule.decide(view, command, context);
}
