import assert from "node:assert/strict";
import { describeFailure, recordFailure } from "./attempt-history.js";
import { Operation } from "./operation.js";

describe("the message of a call that has failed", () => {
  it("quotes a key with a parenthesis as it is", () => {
    const ignore = () => undefined;
    const operation = new Operation({
      name: "get",
      routeKey: "a(b",
      read: {},
      decode: ignore,
      resolve: ignore,
      reject: ignore,
    });
    recordFailure(operation, 1, "NOT_LEADER");
    assert.match(describeFailure(operation, "DEADLINE_EXCEEDED", "late").message, /^get "a\(b": late, \d+ attempts \(/);
  });
});
