/**
 * A leader's check of a write against the rules and protected keys of its region's policies, before it proposes the
 * write. Apply checks nothing, so replicas need not agree on what a schema means.
 */
import { RheaError, TokenBucket, fromLatin1, isInRange, quoteKey, toLatin1, type Clock } from "@rhea/common";
import { compileRules, type ValueRules } from "@rhea/common/value-rules";
import { CommandKind, inventoryKey, type Command, type KeyPolicy, type WriteSender } from "@rhea/proto";
import { policyIn } from "../commands/policies.js";
import { writesOf } from "../commands/table.js";
import type { Write } from "../commands/writes.js";
import type { Part, ReadonlyPolicies } from "./policy-index.js";

/** A token is a millisecond of checking, so one user takes at most a fifth of the store's time. */
const TIME_LIMIT = { burst: 200, msPerToken: 5 } as const;
const BUSY_RETRY_MS = 250;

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
      for (const write of writesOf(command)) {
        const refusal = this.#refusalOfWrite(policies, write, writer);
        if (refusal !== undefined) return refusal;
      }
      return undefined;
    } catch (error) {
      return RheaError.from(error);
    }
  }

  #refusalOfWrite(policies: ReadonlyPolicies, write: Write, writer: WriteSender): RheaError | undefined {
    const { kind, key } = write;
    if (kind === "deleteRange") return this.#refusalOfRange(policies, toLatin1(key), toLatin1(write.endKey));
    if (kind !== "put" && kind !== "compute" && kind !== "delete") return undefined;
    for (const part of policies.at(toLatin1(key))) {
      const refusal = this.#refusalByPolicy(part, write, writer);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #refusalOfRange(policies: ReadonlyPolicies, start: string, end: string): RheaError | undefined {
    for (const { policy } of policies.overlapping({ start, end }))
      for (const declared of this.#compile(policy).protectedKeys)
        if (isInRange(declared, start, end)) return protectedError(fromLatin1(declared), policy);
    return undefined;
  }

  #refusalByPolicy({ policy }: Part, write: Write, { user, inventories }: WriteSender): RheaError | undefined {
    const { key } = write;
    const compiled = this.#compile(policy);
    if (compiled.protectedKeys.has(toLatin1(key)) && !inventories.includes(inventoryKey(policy)))
      return protectedError(key, policy);
    if (write.kind === "delete" || policy.rules.length === 0) return undefined;
    const name = Buffer.from(key).toString("utf8", Buffer.byteLength(policy.prefix));
    const ruleText = (pattern: string): string => `rule ${JSON.stringify(pattern)} of RheaData ${policy.name}`;
    return this.#timed(user, () => {
      const rules = (compiled.rules ??= compileRules(policy.rules));
      if (write.kind === "put") {
        const found = rules.violation(name, write.value);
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
