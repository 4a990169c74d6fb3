/** What clients and stores must compute alike for TXN_CHECK_RANGE. Keys in strings are Latin-1. */
import { createHash } from "node:crypto";
import { TxnOp, type Command, type KeyValueInit, type RangeSummary } from "../gen/rhea.js";
import { LIMITS } from "./limits.js";

export const isRangeCheck = ({ ops }: KeyValueInit): boolean => ops === TxnOp.TXN_CHECK_RANGE;

/**
 * Returns the greatest key below `end` (Latin-1; empty: the end of the keyspace). No region can start between the two,
 * because a region starts at a key and keys have at most 4,096 bytes: the region that holds it is the last one below
 * `end`.
 */
export function lastKeyBelow(end: string): string {
  if (end === "") return "\xff".repeat(LIMITS.keyBytes);
  const last = end.charCodeAt(end.length - 1);
  const head = end.slice(0, -1);
  if (last === 0) return head;
  return (head + String.fromCharCode(last - 1)).padEnd(LIMITS.keyBytes, "\xff");
}

/** The highest key that an operation covers. That of all operations decides which region coordinates them. */
export function highestKeyOf(entry: KeyValueInit & { readonly key: Uint8Array }): Uint8Array {
  if (!isRangeCheck(entry)) return entry.key;
  return Buffer.from(lastKeyBelow(Buffer.from(entry.value ?? []).toString("latin1")), "latin1");
}

/** The highest key. Its region coordinates and commits the transaction. Clients route the command by the same rule. */
export function primaryKeyOf({ entries, key }: Command): Uint8Array {
  let highest = entries[0]?.key ?? key;
  for (const own of entries.map(highestKeyOf)) if (Buffer.compare(own, highest) > 0) highest = own;
  return highest;
}

/**
 * Builds a RangeSummary. The digest is a sum, so it depends neither on the keys' order nor on region boundaries.
 * Replicas compare it with the client's at apply, so every version of both must compute the same bytes.
 */
export class RangeDigest {
  static readonly BYTES = 16;
  keys = 0;
  #sum = 0n;

  add(key: string, revision: number): void {
    const hash = createHash("sha256").update(`${revision} ${key}`, "latin1").digest("hex");
    this.#sum += BigInt(`0x${hash.slice(0, 2 * RangeDigest.BYTES)}`);
    this.keys++;
  }

  /** Adds the keys of another part of the range. */
  include(part: RangeSummary | null | undefined): this {
    if (!part) return this;
    this.#sum += BigInt(`0x0${Buffer.from(part.digest).toString("hex")}`);
    this.keys += part.keys;
    return this;
  }

  summary(): RangeSummary {
    const digits = BigInt.asUintN(8 * RangeDigest.BYTES, this.#sum).toString(16);
    return { keys: this.keys, digest: Buffer.from(digits.padStart(2 * RangeDigest.BYTES, "0"), "hex") };
  }
}
