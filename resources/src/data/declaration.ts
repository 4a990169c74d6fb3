/**
 * Merges a RheaData's inline data and its sources into one set of keys.
 *
 * Pure. A missing source or an invalid key refuses the whole object, because keys that are left out would be pruned
 * from the store. Keys are sorted, so that the same data always gives the same digest in its ownership record.
 */
import { LIMITS, RECORD_PREFIX } from "@rhea/proto";
import { sourceRefOf, type RheaDataSpec, type SourceObject, type SourceRef } from "../index.js";
import { policyOf, type Policy } from "./policy.js";
import { refusal, type Refusal } from "./refusal.js";
import { rulesOf } from "./rules.js";

/** Leaves room for the prefix that the key of its directory's ownership record adds. */
const MAX_KEY_BYTES = LIMITS.keyBytes - RECORD_PREFIX.length;

interface Entry {
  readonly value: Buffer;
  readonly isSecret: boolean;
  /** For messages: `spec.data` or `Secret NAME`. */
  readonly origin: string;
}

/** What a RheaData wants in the store. */
export interface Declaration extends Required<Pick<RheaDataSpec, "driftPolicy" | "adoptionPolicy">> {
  readonly kind: "apply";
  /** By full key, sorted. */
  readonly entries: ReadonlyMap<string, Entry>;
  /** 0 outside Kubernetes. */
  readonly generation: number;
  readonly policy: Policy;
  /**
   * It has history or values, and neither data nor sources. That must not prune keys: the omission may be a mistake.
   */
  readonly omitsData: boolean;
}

/** @param sources the objects that `sourceRefsOf` names, in its order; undefined for a missing one */
export function declarationOf(
  spec: RheaDataSpec,
  sources: readonly (SourceObject | undefined)[],
  generation = 0,
): Declaration | Refusal {
  const { prefix, driftPolicy = "Correct", adoptionPolicy = "IfEqual" } = spec;
  const all = decode(spec.data, "utf8").map(([name, value]): [string, Entry] => [
    prefix + name,
    { value, isSecret: false, origin: "spec.data" },
  ]);
  for (const [index, source] of (spec.sources ?? []).entries()) {
    const { kind, name } = sourceRefOf(source);
    const [object, origin] = [sources[index], `${kind} ${name}`];
    if (object === undefined) return refusal("SourceMissing", `${origin} is missing, so no key is changed`);
    for (const [leaf, value] of entriesOf(kind, object))
      all.push([prefix + (source.prefix ?? "") + leaf, { value, isSecret: kind === "Secret", origin }]);
  }
  const entries = new Map<string, Entry>();
  for (const [key, entry] of all.sort(([a], [b]) => Number(a > b) - Number(a < b))) {
    const problem = keyProblem(key, entries.get(key));
    if (problem !== undefined)
      return refusal("InvalidKey", `key ${JSON.stringify(key.slice(0, 200))} of ${entry.origin} ${problem}`);
    entries.set(key, entry);
  }
  const rules = rulesOf(spec, sources.slice(spec.sources?.length ?? 0));
  if (!Array.isArray(rules)) return rules;
  const policy = policyOf(spec, rules, [...entries.keys()]);
  if ("kind" in policy) return policy;
  const omitsData = (spec.data ?? spec.sources) === undefined && (spec.history ?? spec.values) !== undefined;
  return { kind: "apply", entries, generation, driftPolicy, adoptionPolicy, policy, omitsData };
}

function keyProblem(key: string, earlier: Entry | undefined): string | undefined {
  if (earlier !== undefined) return `is also declared by ${earlier.origin}: remove one, or give the source a prefix`;
  if (key.startsWith(RECORD_PREFIX)) return `is under ${RECORD_PREFIX}, which is reserved for ownership records`;
  return Buffer.byteLength(key) > MAX_KEY_BYTES ? `is longer than ${MAX_KEY_BYTES} bytes` : undefined;
}

function entriesOf(
  kind: SourceRef["kind"],
  { data, binaryData, stringData }: SourceObject,
): Iterable<[string, Buffer]> {
  if (kind === "ConfigMap") return [...decode(data, "utf8"), ...decode(binaryData, "base64")];
  // As in Kubernetes, stringData overrides data.
  return new Map([...decode(data, "base64"), ...decode(stringData, "utf8")]);
}

function decode(texts: SourceObject["data"], encoding: BufferEncoding): [string, Buffer][] {
  return Object.entries(texts ?? {}).map(([name, text]) => [name, Buffer.from(text, encoding)]);
}
