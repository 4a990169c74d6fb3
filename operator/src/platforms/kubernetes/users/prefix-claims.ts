/** Asks a cluster whether a prefix or a keyspace is that of the namespace in its name, and caches the answers. */
import { RheaError, type Clock } from "@rhea/common";
import type { ClaimResult, ClaimRule } from "@rhea/resources/data";
import type { Claim } from "./team-user.js";

/** How long an answer is used without asking again. */
const REUSE_MS = { own: 600_000, earlier: 15_000, used: 15_000, unknown: 5_000 } as const;
/** Bounds the time that one reconcile spends here. */
const NAMES_PER_CALL = 100;

/** A connection for `claimPrefix`. */
export interface PrefixStore {
  claim(name: string, rule: ClaimRule, tenant: string): Promise<ClaimResult>;
  close(): Promise<void>;
}

interface Answer {
  readonly claim: Claim;
  readonly rule: ClaimRule;
  readonly tenant: string;
  readonly atMs: number;
}

/** One cluster's. Names and tenants are those of `claimPrefix`. */
export class PrefixClaims {
  readonly #answers = new Map<string, Answer>();
  readonly #tenantOf: (name: string) => string | undefined;

  constructor(tenantOf: (namespace: string) => string | undefined = () => undefined) {
    this.#tenantOf = (name) => tenantOf(name.split("/")[0] ?? "");
  }

  of(name: string): Claim {
    return this.#answerOf(name)?.claim ?? { kind: "unknown", why: "the cluster does not serve yet, or is paused" };
  }

  /** Asks for those of the names whose answer is due. Never fails: an earlier answer outlasts an error. */
  async refresh(rules: ReadonlyMap<string, ClaimRule>, clock: Clock, connect: () => PrefixStore): Promise<void> {
    const atMs = clock.monotonicMs();
    const ageOf = (name: string) => atMs - (this.#answerOf(name)?.atMs ?? -Number.MAX_SAFE_INTEGER);
    const isDue = ([name, rule]: [string, ClaimRule]): boolean => {
      const { kind } = this.of(name);
      const isRefused = kind === "used" || kind === "earlier";
      return ageOf(name) >= REUSE_MS[kind] || (isRefused && this.#answerOf(name)?.rule !== rule);
    };
    const due = [...rules].filter(isDue).sort(([a], [b]) => ageOf(b) - ageOf(a));
    if (due.length === 0) return;
    const store = connect();
    const ask = async ([name, rule]: [string, ClaimRule]) => {
      const [tenant, last] = [this.#tenantOf(name), this.of(name)];
      if (tenant === undefined) return;
      const claim = await store.claim(name, rule, tenant).then(
        (kind): Claim => ({ kind }),
        (error: unknown): Claim =>
          last.kind === "unknown"
            ? { kind: "unknown", why: `the cluster answers ${RheaError.from(error).code}` }
            : last,
      );
      this.#answers.set(name, { claim, rule, tenant, atMs: clock.monotonicMs() });
    };
    await Promise.all(due.slice(0, NAMES_PER_CALL).map(ask)).finally(() => store.close());
  }

  /** An answer for a deleted namespace says nothing about a later one of its name. */
  #answerOf(name: string): Answer | undefined {
    const answer = this.#answers.get(name);
    return answer?.tenant === this.#tenantOf(name) ? answer : undefined;
  }
}
