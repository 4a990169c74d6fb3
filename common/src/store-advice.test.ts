import assert from "node:assert/strict";
import { withoutStoreAdvice } from "./store-advice.js";

describe("the advice to replace a store", () => {
  it("is removed in each of its forms, and nothing else is", () => {
    const messages = {
      "bad frame; replace this store": "bad frame",
      "stale; restore its latest disk, or replace the store under a new name": "stale; restore its latest disk",
      "MANIFEST: damaged; replace this store, do not repair the files": "MANIFEST: damaged, do not repair the files",
      "torn; replace the store (a new name, an empty disk) and remove this one": "torn",
      "declared lost: replace it with an empty store": "declared lost",
      "save its data before you replace it": undefined,
    };
    for (const [message, left] of Object.entries(messages)) assert.equal(withoutStoreAdvice(message), left);
  });
});
