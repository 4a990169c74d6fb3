import assert from "node:assert/strict";
import { X509Certificate, generateKeyPairSync } from "node:crypto";
import { checkChainLimits } from "./certificate-limits.js";
import { certificate, holder, onlyExtension } from "../testing/certificates.js";

describe("certificate limits", () => {
  const root = holder("root");
  const der = (subject = root, extensions?: Buffer) => new X509Certificate(certificate(subject, root, extensions)).raw;
  const keyed = (keys: typeof root.keys) => [der({ name: "a", keys })];

  it("have usual keys", () => {
    for (const namedCurve of ["P-256", "P-384", "P-521"])
      checkChainLimits(keyed(generateKeyPairSync("ec", { namedCurve })));
    checkChainLimits(keyed(generateKeyPairSync("rsa", { modulusLength: 1_024 })));
    assert.throws(
      () => checkChainLimits(keyed(generateKeyPairSync("ec", { namedCurve: "secp256k1" }))),
      /key is none of/,
    );
  });

  it("have few distribution points, however short", () => {
    const withPoints = (count: number) => [der(), der(root, onlyExtension("551d1f", "3004a002a100".repeat(count)))];
    checkChainLimits(withPoints(4));
    assert.throws(() => checkChainLimits(withPoints(5)), /over 4 CRL distribution points/);
  });

  it("are few, with short names and extensions", () => {
    const extension = Buffer.from(
      `a3820411 3082040d 30820409 0603551d1f 04820400${"00".repeat(1_024)}`.replaceAll(" ", ""),
      "hex",
    );
    checkChainLimits([der(), der(), der()]);
    assert.throws(() => checkChainLimits([der(), der(), der(), der()]), /over 3/);
    assert.throws(() => checkChainLimits([der(holder("x".repeat(600)))]), /name has/);
    assert.throws(() => checkChainLimits([der(root, extension)]), /extension has/);
  });
});
