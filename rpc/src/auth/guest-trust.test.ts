import assert from "node:assert/strict";
import { readAuthorities } from "./guest-trust.js";
import { certificate, holder } from "../testing/certificates.js";

describe("the CAs of a guest", () => {
  const [root, client] = [holder("root"), holder("client")];
  const NO_CA = Buffer.alloc(0);
  const rootPem = certificate(root, root);

  it("are refused unless they are a few whole CAs", () => {
    for (const pem of ["", certificate(client, root, NO_CA), rootPem + rootPem.slice(0, 90), rootPem.repeat(13)])
      assert.throws(() => readAuthorities(pem), { code: "INVALID_ARGUMENT" });
  });
});
