import assert from "node:assert/strict";
import { checkBank } from "./bank.js";

describe("the bank checker", () => {
  it("counts an absent account as empty", () => {
    assert.equal(checkBank(["7", undefined, "3"], 10), undefined);
  });

  it("rejects either half of a transfer", () => {
    assert.match(checkBank(["5", "3"], 10) ?? "", /add up to 8, not 10/);
    assert.match(checkBank(["7", "5"], 10) ?? "", /add up to 12, not 10/);
  });

  it("rejects an overdraft or an empty value, even if the total is right", () => {
    assert.match(checkBank(["-1", "11"], 10) ?? "", /negative or malformed/);
    assert.match(checkBank(["", "10"], 10) ?? "", /negative or malformed/);
  });
});
