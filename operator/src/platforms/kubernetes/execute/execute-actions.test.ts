import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import type { Action } from "../../../plan/index.js";
import { reportFailure } from "./execute-actions.js";

describe("a repair that PD refuses", () => {
  const action = { kind: "replacePeer", regionId: 5, fromName: "demo-store-1" } as Action;
  for (const [why, isWaiting] of [
    ["as it is 1 of 3 voters are live, 2 needed", true],
    ["no store for a new peer: store 3 has 4 peers being added", true],
    ["no store for a new peer: store 3 is full (1.0 MiB free)", false],
  ] as const) {
    it(`${isWaiting ? "waits" : "is blocked"} with "${why}"`, () => {
      const outcome = isWaiting ? "waits to be replaced" : "is not replaced: OPERATION_REFUSED";
      const details = isWaiting ? { retryAfterMs: 1_000 } : {};
      const refusal = new RheaError("OPERATION_REFUSED", `region 5 (8,4): ${why}`, { details });
      assert.deepEqual(reportFailure(action, refusal), {
        object: "region 5",
        reason: `the peer on demo-store-1 ${outcome}: ${why}`,
        isWaiting,
      });
    });
  }
});
