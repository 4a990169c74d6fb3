/**
 * A leader's check of a write against the rules and protected keys of its region's policies, before it proposes the
 * write. Apply checks nothing, so replicas need not agree on what a schema means.
 */
import { RheaError, TokenBucket, fromLatin1, isInRange, quoteKey, toLatin1, type Clock } from "@rhea/common";
import { compileRules, type ValueRules } from "@rhea/common/value-rules";
import { CommandKind, TxnStepKind, inventoryKey, type Command, type KeyPolicy, type WriteSender } from "@rhea/proto";
import { policyIn } from "../commands/policies.js";
import { ruleOf, type CommandRule } from "../commands/table.js";
import { CROSS_REGION_KINDS, isPut, isWrite, operationsOf } from "../transactions/operations.js";
import type { Part, ReadonlyPolicies } from "./policy-index.js";

/** A token is a millisecond of checking, so one user takes at most a fifth of the store's time. */
const TIME_LIMIT = { burst: 200, msPerToken: 5 } as const;
const BUSY_RETRY_MS = 250;

/** `computed`: only apply knows the value. `none`: the key is deleted. */
interface Write {
  readonly key: Uint8Array;
  readonly value: Uint8Array | "computed" | "none";
}

const WRITING: ReadonlySet<CommandRule["conflicts"]> = new Set(["values", "prepare", "commit"]);

function writesOf(command: Command): readonly Write[] {
  const { kind, key, value, entries, txn } = command;
  const { conflicts, keys, blindly } = ruleOf(command);
  if (!WRITING.has(conflicts) || kind === CommandKind.CMD_PURGE_HISTORY) return [];
  if (keys === "key") return [{ key, value: kind === CommandKind.CMD_MERGE ? "computed" : (value ?? "none") }];
  if (!CROSS_REGION_KINDS.has(kind))
    return entries.map((entry) => ({ key: entry.key, value: blindly === "deletes" ? "none" : entry.value }));
  // A procedure's keys are prepared as gets that share nothing.
  const isProcedure = txn?.kind === TxnStepKind.TXN_PREPARE ? !txn.sharesReads : kind === CommandKind.CMD_EXECUTE;
  return operationsOf(command).flatMap((entry): Write[] => {
    if (isWrite(entry)) return [{ key: entry.key, value: isPut(entry) ? entry.value : "none" }];
    return isProcedure ? [{ key: entry.key, value: "computed" }] : [];
  });
}

const violation = (key: Uint8Array, why: string): RheaError =>
  new RheaError("POLICY_VIOLATION", `key ${quoteKey(key)} ${why}`);

function valueError(key: Uint8Array, rule: string, reason: string): RheaError {
  const brokenRule = `key ${quoteKey(key)} cannot have this value, by ${rule}`;
  return new RheaError("POLICY_VIOLATION", `${brokenRule}: ${reason}`, { details: { brokenRule } });
}

function protectedError(key: Uint8Array, { name }: KeyPolicy): RheaError {
  return violation(key, `is declared by RheaData ${name}, which has driftPolicy: Reject: change it there`);
}

/** The protected keys of a policy in Latin-1, and its rules once a value has needed them. */
interface Compiled {
  readonly protectedKeys: ReadonlySet<string>;
  rules?: ValueRules;
}

export class PolicyEnforcer {
  readonly #clock: Clock;
  readonly #compiled = new WeakMap<KeyPolicy, Compiled>();
  readonly #budgets = new Map<number, TokenBucket>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Why the command must not be proposed. A restore may write anything. */
  refusal(policies: ReadonlyPolicies, command: Command, writer: WriteSender): RheaError | undefined {
    try {
      if (command.kind === CommandKind.CMD_SET_POLICY)
        this.#timed(writer.user, () => compileRules(policyIn(command).rules));
      if (policies.isEmpty || writer.isRestore) return undefined;
      if (command.kind === CommandKind.CMD_DELETE_RANGE) return this.#refusalOfRange(policies, command);
      for (const write of writesOf(command))
        for (const part of policies.at(toLatin1(write.key))) {
          const refusal = this.#refusalOfWrite(part, write, writer);
          if (refusal !== undefined) return refusal;
        }
      return undefined;
    } catch (error) {
      return RheaError.from(error);
    }
  }

  #refusalOfRange(policies: ReadonlyPolicies, { key, endKey }: Command): RheaError | undefined {
    const [start, end] = [toLatin1(key), toLatin1(endKey)];
    for (const { policy } of policies.overlapping({ start, end }))
      for (const declared of this.#compile(policy).protectedKeys)
        if (isInRange(declared, start, end)) return protectedError(fromLatin1(declared), policy);
    return undefined;
  }

  #refusalOfWrite({ policy }: Part, { key, value }: Write, { user, inventories }: WriteSender): RheaError | undefined {
    const compiled = this.#compile(policy);
    if (compiled.protectedKeys.has(toLatin1(key)) && !inventories.includes(inventoryKey(policy)))
      return protectedError(key, policy);
    if (value === "none" || policy.rules.length === 0) return undefined;
    const name = Buffer.from(key).toString("utf8", Buffer.byteLength(policy.prefix));
    const ruleText = (pattern: string): string => `rule ${JSON.stringify(pattern)} of RheaData ${policy.name}`;
    return this.#timed(user, () => {
      const rules = (compiled.rules ??= compileRules(policy.rules));
      if (value !== "computed") {
        const found = rules.violation(name, value);
        return found && valueError(key, ruleText(found.pattern), found.reason);
      }
      const pattern = rules.patternFor(name);
      if (pattern === undefined) return undefined;
      return violation(key, `is under ${ruleText(pattern)}, which cannot check a merge or a procedure: put the value`);
    });
  }

  #compile(policy: KeyPolicy): Compiled {
    return this.#compiled.getOrInsertComputed(policy, ({ prefix, protectedKeys }) => ({
      protectedKeys: new Set(protectedKeys.map((key) => toLatin1(Buffer.from(prefix + key)))),
    }));
  }

  /** Charges the work to its user. Throws SERVER_BUSY instead if that has no time left. */
  #timed<T>(user: number, work: () => T): T {
    const budget = this.#budgets.getOrInsertComputed(user, () => new TokenBucket(TIME_LIMIT));
    const startMs = this.#clock.monotonicMs();
    if (budget.balance(startMs) < 0) {
      const message =
        "checking this user's values against its rules takes too long: write fewer or smaller ones at once";
      throw new RheaError("SERVER_BUSY", message, { details: { retryAfterMs: BUSY_RETRY_MS } });
    }
    try {
      return work();
    } finally {
      const nowMs = this.#clock.monotonicMs();
      // One check is bounded, so a longer time is a pause of the process, and not the user's doing.
      budget.take(Math.min(nowMs - startMs, TIME_LIMIT.burst), nowMs);
    }
  }
}
