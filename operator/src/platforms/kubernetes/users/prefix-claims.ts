/** Asks a cluster whether the prefix of a namespace's name is that namespace's, and caches the answers. */
import { RheaError, type Clock } from "@rhea/common";
import type { ClaimRule } from "@rhea/resources/data";
import type { Claim } from "./team-user.js";

/** How long an answer is used without asking again. */
const REUSE_MS = { own: 600_000, used: 15_000, unknown: 5_000 } as const;
/** Bounds the time that one reconcile spends here. */
const NAMESPACES_PER_CALL = 100;

/** A connection for `claimPrefix`. */
export interface PrefixStore {
  claim(namespace: string, rule: ClaimRule): Promise<boolean>;
  close(): Promise<void>;
}

/** One cluster's. */
export class PrefixClaims {
  readonly #answers = new Map<string, { readonly claim: Claim; readonly rule: ClaimRule; readonly atMs: number }>();

  of(namespace: string): Claim {
    return (
      this.#answers.get(namespace)?.claim ?? { kind: "unknown", why: "the cluster does not serve yet, or is paused" }
    );
  }

  /** Asks for those of the namespaces whose answer is due. Never fails: an earlier answer outlasts an error. */
  async refresh(rules: ReadonlyMap<string, ClaimRule>, clock: Clock, connect: () => PrefixStore): Promise<void> {
    const atMs = clock.monotonicMs();
    const ageOf = (namespace: string) => atMs - (this.#answers.get(namespace)?.atMs ?? -Number.MAX_SAFE_INTEGER);
    const isDue = ([namespace, rule]: [string, ClaimRule]): boolean => {
      const { kind } = this.of(namespace);
      return ageOf(namespace) >= REUSE_MS[kind] || (kind === "used" && this.#answers.get(namespace)?.rule !== rule);
    };
    const due = [...rules].filter(isDue).sort(([a], [b]) => ageOf(b) - ageOf(a));
    if (due.length === 0) return;
    const store = connect();
    const ask = async ([namespace, rule]: [string, ClaimRule]) => {
      const claim = await store.claim(namespace, rule).then(
        (isOwn): Claim => ({ kind: isOwn ? "own" : "used" }),
        (error: unknown): Claim => {
          const last = this.of(namespace);
          return last.kind === "unknown"
            ? { kind: "unknown", why: `the cluster answers ${RheaError.from(error).code}` }
            : last;
        },
      );
      this.#answers.set(namespace, { claim, rule, atMs: clock.monotonicMs() });
    };
    await Promise.all(due.slice(0, NAMESPACES_PER_CALL).map(ask)).finally(() => store.close());
  }
}
