import assert from "node:assert/strict";
import { inTransactionOrder } from "./transaction-order.js";

/** "a1" is a change of key a by transaction 1, and "a" a single put. */
function order(...logs: string[]): string {
  const parse = (name: string, at: number) => ({
    name,
    key: Buffer.from(name.charAt(0)),
    step: 2 * at,
    transactionId: name.slice(1),
  });
  return inTransactionOrder(logs.map((log) => log.split(" ").map(parse)))
    .map(({ name }) => name)
    .join(" ");
}

describe("the order of a batch", () => {
  it("ends one transaction before the next", () => {
    assert.equal(order("a1 a2", "z1 z2"), "a1 z1 a2 z2");
  });

  it("keeps each region's order where the regions agree", () => {
    assert.equal(order("a1 b c2", "x y1 z2"), "x a1 y1 b c2 z2");
  });

  it("follows the keys where the regions disagree", () => {
    assert.equal(order("a2 b1", "z1 z z2"), "b1 z1 z a2 z2");
  });

  it("joins the parts of a transaction that one region applied separately", () => {
    assert.equal(order("a1 a b1"), "a1 b1 a");
  });

  it("loses nothing and keeps each key's order in a cycle", () => {
    assert.equal(order("a1 a2", "z2 z1"), "a1 a2 z2 z1");
  });
});
