import assert from "node:assert/strict";
import type { Admin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { executeOnPd } from "./pd-actions.js";

describe("a peer's replacement", () => {
  const replace = (error: RheaError) => {
    const pd: Partial<Admin> = { addOperation: () => Promise.reject(error) };
    const words = { fromName: "a", reason: "", proof: "", undo: "" };
    return executeOnPd(pd as Admin, { kind: "replacePeer", regionId: 5, fromStoreId: 1, ...words });
  };

  it("is no failure where the region was merged away, but where the store is unknown", async () => {
    await replace(new RheaError("NOT_FOUND", "region 5 was merged into region 9", { details: { regionId: 5 } }));
    await assert.rejects(replace(new RheaError("NOT_FOUND", "store 2 is unknown to PD")));
  });
});
