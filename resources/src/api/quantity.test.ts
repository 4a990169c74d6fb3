import assert from "node:assert/strict";
import { quantityBytes } from "./quantity.js";

describe("quantityBytes", () => {
  it("gives the same bytes for a fraction and for the API server's form of it", () => {
    assert.deepEqual(["1.5Gi", "1536Mi"].map(quantityBytes), [1_610_612_736, 1_610_612_736]);
    assert.deepEqual(["1.1Gi", "1181116006400m"].map(quantityBytes), [1_181_116_006, 1_181_116_006]);
  });
});
