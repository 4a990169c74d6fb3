import assert from "node:assert/strict";
import { MEMBER_ENVIRONMENT } from "@rhea/common";
import { childEnvironment } from "./launcher.js";

describe("the environment of a process that the operator starts", () => {
  it("has our options of Node and then the user's, which so win, and no settings of Rhea", () => {
    const given = { NODE_OPTIONS: "--max-semi-space-size=64", RHEA_PD: "elsewhere:1", TZ: "UTC" };
    const NODE_OPTIONS = `${MEMBER_ENVIRONMENT.NODE_OPTIONS} ${given.NODE_OPTIONS}`;
    assert.deepEqual(childEnvironment(given), { ...MEMBER_ENVIRONMENT, NODE_OPTIONS, TZ: "UTC" });
    assert.deepEqual(childEnvironment({}), MEMBER_ENVIRONMENT);
  });
});
