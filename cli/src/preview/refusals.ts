/** Tells a preview what the stores' policies would refuse. Only the stores decide. */
import type { RheaClient } from "@rhea/client";
import { RheaError, quoteKey } from "@rhea/common";
import { compileRules, type ValueRules } from "@rhea/common/value-rules";
import { policyCallsOf, type KeyPolicy } from "@rhea/proto";

interface Write {
  readonly key: Buffer;
  /** Undefined deletes the key. */
  readonly after: Buffer | undefined;
}

const SHOWN_REFUSALS = 10;

/** POLICY_VIOLATION, which names the keys that break a rule or that git protects. Undefined if none does. */
export async function policyRefusal(client: RheaClient, writes: readonly Write[]): Promise<RheaError | undefined> {
  const policies = await policyCallsOf(client).of(writes.map(({ key }) => key));
  const compiled = new Map<string, ValueRules>();
  const refusalBy = (policy: KeyPolicy, { key, after }: Write): string[] => {
    const { name, prefix, protectedKeys, rules } = policy;
    const rest = key.toString("utf8", Buffer.byteLength(prefix));
    if (protectedKeys.includes(rest))
      return [`key ${quoteKey(key)} is declared by RheaData ${name}, which has driftPolicy: Reject: change it there`];
    const found =
      after && compiled.getOrInsertComputed(`${prefix}@${name}`, () => compileRules(rules)).violation(rest, after);
    if (found === undefined) return [];
    const rule = `rule ${JSON.stringify(found.pattern)} of RheaData ${name}`;
    return [`key ${quoteKey(key)} cannot have this value, by ${rule}: ${found.reason}`];
  };
  const refusals = writes.flatMap((write, at) => (policies[at] ?? []).flatMap((policy) => refusalBy(policy, write)));
  if (refusals.length === 0) return undefined;
  const more = refusals.length > SHOWN_REFUSALS ? [`and ${refusals.length - SHOWN_REFUSALS} more`] : [];
  return new RheaError("POLICY_VIOLATION", [...refusals.slice(0, SHOWN_REFUSALS), ...more].join("\n"));
}
