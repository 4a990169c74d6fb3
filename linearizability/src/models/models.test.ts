/** Histories by hand for locks, TTLs and resets: for each rule one that keeps it or one that breaks it. */
import assert from "node:assert/strict";
import { checkLinearizable } from "../linearizable.js";
import type { Model } from "../model.js";
import { createHistory } from "../record.js";
import { lockModel } from "./lock.js";
import { registerModel } from "./register.js";
import { sequenceModel } from "./sequence.js";

const key = "k";

/**
 * Gives a maker of tests. Their calls run one after the other; one without a result stays open. The last is the one
 * that is checked.
 */
function casesOf<Op, Result, State>(model: Model<Op, Result, State>) {
  type Call = readonly [Op, Result?];
  const holds = (calls: readonly Call[]): boolean => {
    const history = createHistory<Op, Result>({ monotonicMs: () => 0, wallMs: () => 0 });
    for (const [op, result] of calls) {
      const id = history.invoke("serial", op);
      if (result !== undefined) history.complete(id, result);
    }
    return checkLinearizable(history, model).ok;
  };
  return (verdict: "accepts" | "refuses", what: string, ...calls: readonly Call[]) =>
    it(`${verdict} ${what}`, () => {
      assert.deepEqual([holds(calls.slice(0, -1)), holds(calls)], [true, verdict === "accepts"]);
    });
}

describe("history: a lock", () => {
  const model = casesOf(lockModel);
  const by = (holder: string, token: number) => ({ holder, token });
  const lock = (holder: string) => ({ kind: "lock", key, holder }) as const;
  const keep = (token: number) => [{ kind: "keep", key, token }, null] as const;
  const unlock = (token: number) => [{ kind: "unlock", key, token }, null] as const;
  const owner = { kind: "owner", key } as const;
  const granted = [lock("a"), 5] as const;

  model("accepts", "a refusal, a release and a grant", granted, [lock("b"), by("a", 5)], keep(5), unlock(5), [
    lock("b"),
    6,
  ]);
  model("accepts", "a lease that ends, and a late unlock", granted, [lock("b"), 6], unlock(5), keep(6));
  model("accepts", "a grant that its acquirer never heard of", granted, [lock("b")], [owner, by("b", 7)]);
  model("refuses", "two holders", granted, [lock("b"), 6], keep(5));
  model("refuses", "a token that is given twice", granted, unlock(5), [lock("b"), 5]);
  model("refuses", "a token below one that was shown", [owner, by("a", 5)], [lock("b"), 4]);
  model("refuses", "a lease that ends while its holder counts on it", granted, [owner, null], keep(5));
  model("refuses", "an owner that is back after its lease", granted, [owner, null], [lock("b"), by("a", 5)]);
  model("refuses", "an owner after its unlock", granted, unlock(5), [owner, by("a", 5)]);
  model("refuses", "an earlier owner", granted, [lock("b"), 6], [owner, by("a", 5)]);
  model("refuses", "another's context", granted, [owner, by("b", 5)]);
  model("refuses", "a refusal without an owner", [lock("a"), null]);
});

describe("history: a register with a TTL", () => {
  const model = casesOf(registerModel);
  const write = (kind: "put" | "merge", value: string, ttlMs?: number) => [{ kind, key, value, ttlMs }, null] as const;
  const mortal = [write("put", "1", 5), [{ kind: "expire", key, value: "1" }]] as const;
  const [get, ttl, contains] = [
    { kind: "get", key },
    { kind: "ttl", key },
    { kind: "contains", key },
  ] as const;

  model("accepts", "a value that goes", ...mortal, [ttl, true], [get, "1"], [contains, false]);
  model("accepts", "a merge that keeps the TTL", ...mortal, write("merge", "2"), [get, "1,2"], [ttl, null]);
  model("accepts", "a merge after the expiry", ...mortal, write("merge", "2"), [get, "2"], [ttl, false]);
  model("refuses", "a value that comes back", ...mortal, [get, null], [contains, true]);
  model("refuses", "a TTL that outlasts a put", ...mortal, write("put", "2"), [get, null]);
  model("refuses", "a merge that drops the TTL", ...mortal, write("merge", "2"), [get, "1,2"], [ttl, false]);
  model("refuses", "an expiry by the TTL before", ...mortal, write("merge", "2", 1e9), [get, null]);
});

describe("history: a sequence that is reset", () => {
  const model = casesOf(sequenceModel);
  const [next, reset] = [
    { kind: "next", key, step: 2 },
    { kind: "reset", key },
  ] as const;

  model("accepts", "a number again", [next, 0], [reset, 0], [next, 0]);
  model("refuses", "a reset that is lost", [next, 0], [reset, 0], [next, 2]);
  model("refuses", "a reset that is applied twice", [next, 0], [reset], [next, 0], [next, 0]);
});
