import assert from "node:assert/strict";
import { gatewayAddress } from "./gateway-address.js";

describe("a gateway's address", () => {
  it("has the scheme's port by default", () => {
    assert.equal(gatewayAddress({ url: "https://kv.example.com" }), "kv.example.com:443");
  });

  it("is refused with a password, which the error does not repeat", () => {
    for (const url of ["https://ada:hunter2@kv.example.com", "https://:hunter2@kv.example.com", "ada:hunter2@kv"])
      assert.throws(() => gatewayAddress({ url }), { message: /^(?![^]*hunter2)[^]*user name or password/ });
  });
});
