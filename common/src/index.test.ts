import assert from "node:assert/strict";
import { RheaError, compareBytes, envName, errorFromJson, errorToJson } from "./index.js";

describe("@rhea/common", () => {
  it("exports the functions that only outside programs import from it", () => {
    assert.equal(compareBytes(Uint8Array.of(1, 9), Uint8Array.of(255)), -1);
    assert.equal(envName("raft.tickMs"), "RHEA_RAFT_TICK_MS");
    assert.equal(errorFromJson(errorToJson(new RheaError("LOCKED", "in use"))).code, "LOCKED");
  });
});
