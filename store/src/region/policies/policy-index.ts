/** An in-memory index of a region's policy rows, so that a write finds the policies of its key without a read. */
import { RheaError, firstWhere, fromLatin1, isInRange, overlaps, toLatin1, type KeyRange } from "@rhea/common";
import { PolicyParts, inventoryKey, toBytes, type KeyPolicy, type PolicyPart } from "@rhea/proto";
import { POLICIES, namespaceRange } from "../../format/keys.js";
import { decodeEnvelope } from "../../format/value-envelope.js";
import { inSlices, type KvEngine } from "../../kv/engine.js";

const POLICY_PREFIX = POLICIES.charCodeAt(0);

/** A {@link PolicyPart} with its range in Latin-1. */
export interface Part extends KeyRange, Omit<PolicyPart, "key" | "endKey" | "policy"> {
  readonly policy: KeyPolicy;
}

export function partOf({ key, endKey, policy, ...times }: PolicyPart): Part {
  if (policy === null) throw new RheaError("INVALID_ARGUMENT", "a part of a policy lacks the policy");
  return { ...times, policy, start: toLatin1(key), end: toLatin1(endKey) };
}

export function encodeParts(parts: readonly Part[]): Uint8Array {
  const stored = parts.map(({ start, end, ...rest }) => ({ ...rest, key: fromLatin1(start), endKey: fromLatin1(end) }));
  return toBytes(PolicyParts, { parts: stored });
}

/** Selects the parts of the policy with this inventory key. */
export const isOf = (id: string) => (part: Part) => inventoryKey(part.policy) === id;

/** The keys from `start` up to the next segment, which all have the same policies. */
interface Segment {
  readonly start: string;
  readonly parts: readonly Part[];
}

export type ReadonlyPolicies = Omit<PolicyIndex, "onWrite" | "include">;

/**
 * Invariant: it lists exactly the rows in the region's range. A part ends within that range too, except on a standby.
 * Keys are user keys in Latin-1. While a row is damaged, every lookup throws CORRUPTION.
 */
export class PolicyIndex {
  readonly #rows = new Map<string, readonly Part[] | RheaError>();
  #segments: readonly Segment[] | undefined;

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  /** An object that stays the same until a policy changes. */
  get generation(): object {
    return (this.#segments ??= this.#divide());
  }

  get parts(): Part[] {
    return [...this.#rows.keys()].sort().flatMap((start) => this.#partsFrom(start));
  }

  /** The parts that cover a key. */
  at(key: string): readonly Part[] {
    const segments = (this.#segments ??= this.#divide());
    return segments[firstWhere(segments, ({ start }) => start > key) - 1]?.parts ?? [];
  }

  /** The parts of each stretch of the range that has the same ones, in key order. */
  across(range: KeyRange): (readonly Part[])[] {
    const first = this.at(range.start);
    const later = this.#segments?.filter(({ start }) => start > range.start && isInRange(start, "", range.end)) ?? [];
    return [first, ...later.map(({ parts }) => parts)];
  }

  overlapping(range: KeyRange): Part[] {
    return this.parts.filter((part) => overlaps(part, range));
  }

  /** Follows a write of any engine key. */
  onWrite(engineKey: string, envelope: Buffer | undefined): void {
    if (engineKey.charCodeAt(0) !== POLICY_PREFIX) return;
    if (envelope === undefined) this.#rows.delete(engineKey.slice(1));
    else this.#rows.set(engineKey.slice(1), partsIn(engineKey, envelope));
    this.#segments = undefined;
  }

  /** Adds the rows of another index that lie in a range. */
  include(other: PolicyIndex, { start, end }: KeyRange): this {
    for (const [key, parts] of other.#rows) if (isInRange(key, start, end)) this.#rows.set(key, parts);
    this.#segments = undefined;
    return this;
  }

  /** A copy of the rows in a range. */
  slice(range: KeyRange): PolicyIndex {
    return new PolicyIndex().include(this, range);
  }

  #partsFrom(start: string): readonly Part[] {
    const parts = this.#rows.get(start) ?? [];
    if (parts instanceof RheaError) throw parts;
    return parts;
  }

  #divide(): Segment[] {
    const bounds = new Set(this.parts.flatMap(({ start, end }) => [start, end]));
    let parts: readonly Part[] = [];
    return [...bounds].sort().map((start) => {
      parts = [...parts.filter(({ end }) => end !== start), ...this.#partsFrom(start)];
      return { start, parts };
    });
  }
}

/** A damaged row must fail only its own replica, and not the start of the whole store. */
function partsIn(engineKey: string, envelope: Buffer): readonly Part[] | RheaError {
  try {
    return PolicyParts.decode(decodeEnvelope(engineKey, envelope)).parts.map(partOf);
  } catch (cause) {
    return new RheaError("CORRUPTION", `a policy cannot be read: ${RheaError.from(cause).message}`, { cause });
  }
}

/** Indexes the rows of all regions when the store opens. */
export async function loadPolicies(kv: KvEngine): Promise<PolicyIndex> {
  const index = new PolicyIndex();
  for await (const rows of inSlices(kv.iterate(namespaceRange(POLICIES, "", "")), 500))
    for (const { key, value } of rows) index.onWrite(key, value);
  return index;
}
