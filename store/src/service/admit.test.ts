import assert from "node:assert/strict";
import { ClientHello, PROTOCOL_VERSION, toBytes } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { handleHello } from "./admit.js";

describe("a client's hello", () => {
  it("is refused if it asks for the restore fence of release 0.5.0", () => {
    const store = { clusterId: 7, storeId: 1, incarnation: 1 } as StoreEngineOptions;
    const errorFor = (restoreId: string) =>
      handleHello(ClientHello.decode(toBytes(ClientHello, { protocolVersion: PROTOCOL_VERSION, restoreId })), store)
        .error;
    assert.deepEqual([errorFor(""), errorFor("point")?.code], [undefined, "VERSION_UNSUPPORTED"]);
  });
});
