import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { open } from "../testing/test-engine.js";
import { peerError } from "./epoch-errors.js";

describe("what clients hear of a lost leadership", () => {
  it("names the new leader by its port for clients, and keeps the doubt", async () => {
    const { internal: region } = await open();
    const details = { maybeApplied: true, leader: { peerId: 12, storeId: 2, address: "store-2:1001" } };
    const heard = peerError(region, new RheaError("NOT_LEADER", "lost", { details })).details;
    assert.deepEqual([heard.leader?.address, heard.maybeApplied], ["store-2:1", true]);
  });
});
