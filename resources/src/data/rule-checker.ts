/** Checks the declared and the existing values of one RheaData against its rules, at a bounded cost. */
import { RheaError, sleep, type Environment } from "@rhea/common";
import { RuleCache } from "@rhea/common/value-rules";
import type { DataRuleViolations } from "../index.js";
import type { Declaration } from "./declaration.js";
import type { Rule } from "./policy.js";
import { refusal, type Refusal } from "./refusal.js";
import type { DataStore } from "./store.js";

/** One call of `audit` stops at the first of these. */
const STEP = { keys: 5_000, bytes: 8 << 20, workMs: 200 } as const;
/** After this much work it pauses four times as long, so one object takes at most a fifth of the thread. */
const SLICE_MS = 5;
const PAUSE_RATIO = 4;
/** Stores enforce the rules, so only a restore can break a prefix that was clean. */
const CLEAN_RECHECK_MS = 600_000;
const SHOWN_KEYS = 10;
const NONE: DataRuleViolations = { count: 0, keys: [] };
/** Shared by all objects, so that teams' schemas cannot fill the operator's memory. */
const COMPILED = new RuleCache();

/** The state for one list of rules. */
interface Audit {
  readonly policy: { readonly rules: readonly Rule[] };
  /** The scan in progress: the key at which it continues, and what it has found. */
  scan?: { readonly start: Buffer; readonly found: DataRuleViolations } | undefined;
  finished?: { readonly atMs: number; readonly found: DataRuleViolations };
}

/** Without a scheduler it never pauses, which suits a command. Calls must not overlap. */
export class RuleChecker {
  readonly #env: Partial<Pick<Environment, "clock" | "scheduler">>;
  #audit: Audit | undefined;
  #workMs = 0;
  #pausedAtWorkMs = 0;
  #isClosed = false;

  constructor(env: Partial<Pick<Environment, "clock" | "scheduler">> = {}) {
    this.#env = env;
  }

  /** The result of the last whole scan, or else of the first scan so far. Undefined if all values pass. */
  get violations(): DataRuleViolations | undefined {
    const { finished, scan } = this.#audit ?? {};
    if (finished === undefined) return scan && { ...scan.found, partial: true };
    return finished.found.count > 0 ? finished.found : undefined;
  }

  /** Refuses an invalid schema, and a declared value that breaks a rule. */
  async refusalOf(prefix: string, { entries, policy }: Declaration): Promise<Refusal | undefined> {
    if (policy.rules.length === 0) return undefined;
    try {
      await this.#auditOf(policy.rules);
    } catch (error) {
      const { code, message } = RheaError.from(error);
      if (code !== "INVALID_ARGUMENT") throw error;
      return refusal("InvalidPolicy", message);
    }
    for (const [key, { value, isSecret, origin }] of entries) {
      const found = await this.#paced(() => COMPILED.of(policy).violation(key.slice(prefix.length), value));
      if (found === undefined) continue;
      const message = `key ${JSON.stringify(key)} of ${origin} breaks rule ${JSON.stringify(found.pattern)}`;
      // A reason can name the properties of a value.
      return refusal("RuleViolated", isSecret ? message : `${message}: ${found.reason}`);
    }
    return undefined;
  }

  /**
   * Checks the next part of the prefix, and updates {@link violations}. After the last part it starts again.
   *
   * @param ignored keys that are about to be replaced or deleted
   */
  async audit(store: DataStore, prefix: string, rules: readonly Rule[], ignored?: ReadonlySet<string>): Promise<void> {
    if (rules.length === 0 || store.policies === undefined) return (this.#audit = undefined);
    const audit = await this.#auditOf(rules);
    const { finished, scan } = audit;
    if (scan === undefined && finished?.found.count === 0 && this.#nowMs() < finished.atMs + CLEAN_RECHECK_MS) return;
    let [found, keys, bytes] = [scan?.found ?? NONE, 0, 0];
    const untilWorkMs = this.#workMs + STEP.workMs;
    for await (const { key, value } of store.policies.scan(prefix, scan?.start)) {
      if (keys++ >= STEP.keys || bytes >= STEP.bytes || this.#workMs >= untilWorkMs) {
        audit.scan = { start: Buffer.from(key), found };
        return;
      }
      bytes += value.length;
      const name = key.toString();
      const broken = await this.#paced(() => COMPILED.of(audit.policy).violation(name.slice(prefix.length), value));
      if (broken === undefined || ignored?.has(name) === true) continue;
      const shown = [...found.keys, { key: name, rule: broken.pattern }].slice(0, SHOWN_KEYS);
      found = { count: found.count + 1, keys: shown };
    }
    audit.scan = undefined;
    audit.finished = { atMs: this.#nowMs(), found };
  }

  /** A call in progress rejects with CANCELLED. */
  close(): void {
    this.#isClosed = true;
  }

  async #auditOf(rules: readonly Rule[]): Promise<Audit> {
    const policy = { rules };
    if (this.#audit !== undefined && COMPILED.idOf(this.#audit.policy) === COMPILED.idOf(policy)) return this.#audit;
    await this.#paced(() => COMPILED.of(policy));
    return (this.#audit = { policy });
  }

  async #paced<T>(work: () => T): Promise<T> {
    const { scheduler } = this.#env;
    const sliceMs = this.#workMs - this.#pausedAtWorkMs;
    if (scheduler !== undefined && sliceMs >= SLICE_MS) {
      this.#pausedAtWorkMs = this.#workMs;
      await sleep(scheduler, sliceMs * PAUSE_RATIO);
    }
    if (this.#isClosed) throw new RheaError("CANCELLED", "the check of a RheaData's rules was stopped");
    const startMs = this.#nowMs();
    try {
      return work();
    } finally {
      this.#workMs += this.#nowMs() - startMs;
    }
  }

  #nowMs(): number {
    return this.#env.clock?.monotonicMs() ?? 0;
  }
}

/** One line, without values or reasons. */
export function describeViolations({ count, keys, partial }: DataRuleViolations): string {
  const named = keys.map(({ key, rule }) => `${JSON.stringify(key)} (rule ${JSON.stringify(rule)})`).join(", ");
  const subject = count === 1 ? "1 existing key breaks" : `${count} existing keys break`;
  const scope = partial === true ? " in the part of the prefix that was checked" : "";
  return `${subject} the rules${scope}${named && `: ${named}`}${count > keys.length ? ` and ${count - keys.length} more` : ""}`;
}
