import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import { chainsTo, readAuthorities } from "./guest-trust.js";
import { certificate, holder } from "../testing/certificates.js";

describe("the CAs of a guest", () => {
  const [root, middle, client] = [holder("root"), holder("middle"), holder("client")];
  const NO_CA = Buffer.alloc(0);
  const rootPem = certificate(root, root);
  const chainOf = ([first = "", ...rest]: readonly string[]): DetailedPeerCertificate =>
    ({
      raw: new X509Certificate(first).raw,
      issuerCertificate: rest.length === 0 ? undefined : chainOf(rest),
    }) as DetailedPeerCertificate;
  const vouches = (...chain: string[]) => chainsTo(chainOf(chain), readAuthorities(rootPem));

  it("vouch for what they have signed, also through a CA between", () => {
    assert.ok(vouches(certificate(client, root, NO_CA)));
    assert.ok(vouches(certificate(client, middle, NO_CA), certificate(middle, root)));
  });

  it("vouch for nothing that only bears their name, or that a signer who is no CA has signed", () => {
    assert.ok(!vouches(certificate(client, holder("root"), NO_CA), rootPem));
    assert.ok(!vouches(certificate(client, holder("middle"), NO_CA), certificate(middle, root)));
    assert.ok(!vouches(certificate(client, middle, NO_CA), certificate(middle, root, NO_CA)));
  });

  it("are refused unless they are a few whole CAs", () => {
    for (const pem of ["", certificate(client, root, NO_CA), rootPem + rootPem.slice(0, 90), rootPem.repeat(13)])
      assert.throws(() => readAuthorities(pem), { code: "INVALID_ARGUMENT" });
  });
});
