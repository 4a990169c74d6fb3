import assert from "node:assert/strict";
import { RelayEnd } from "@rhea/proto";
import { outcomeOf } from "./replica-call.js";
import { ERRORS, isOneOf } from "./status.js";

describe("a status from another store", () => {
  it("is recognized whatever its text", () => {
    for (const error of Object.values(ERRORS)) {
      const relayed = RelayEnd.decode(RelayEnd.encode({ ...outcomeOf(error), message: "reworded" }).finish());
      assert.deepEqual(
        Object.values(ERRORS).filter((each) => isOneOf(relayed, each)),
        [error],
      );
    }
  });
});
