import assert from "node:assert/strict";
import { checkGuestAuthorities } from "./guest-ca-check.js";
import { certificate, holder, type Holder } from "../testing/certificates.js";

describe("a guest's CAs beside those of other clusters", () => {
  const withKeyId = (id: string) =>
    Buffer.from(`a31f301d300f0603551d130101ff040530030101ff300a0603551d0e04030401${id}`, "hex");
  const root = (one: Holder, keyId?: string) =>
    certificate(one, one, keyId === undefined ? undefined : withKeyId(keyId));
  const refused = (pem: string, others: readonly string[], message: RegExp) =>
    assert.throws(() => checkGuestAuthorities(pem, others), { code: "INVALID_ARGUMENT", message });
  const theirs = holder("rhea ca");

  it("may be shared, renewed, or namesakes with another key identifier", () => {
    checkGuestAuthorities(root(theirs), [root(theirs)]);
    checkGuestAuthorities(root(theirs, "01"), [root(theirs)]);
    checkGuestAuthorities(root(holder("rhea ca"), "01"), [root(theirs, "02")]);
    const top = holder("top");
    checkGuestAuthorities(certificate(holder("middle"), top) + root(top), [root(theirs)]);
  });

  it("are refused if TLS would take one for another cluster's", () => {
    refused(root(holder(" Rhea  CA")), [root(theirs)], /cannot tell/);
    refused(root(holder("rhea ca"), "01"), [root(theirs, "01")], /cannot tell/);
    refused(root(holder("rhea ca"), "01"), [root(theirs)], /cannot tell/);
    refused(certificate(theirs, holder("forger")), [root(theirs)], /cannot tell/);
  });

  it("are refused if their issuers form a circle, also with another cluster's", () => {
    const [x, y] = [holder("x"), holder("y")];
    refused(certificate(x, y) + certificate(y, x), [], /circle/);
    refused(certificate(x, y), [certificate(y, x)], /circle/);
  });

  it("are refused if their names do not fit into a handshake", () => {
    const long = (name: string, length: number) => root(holder(name.padEnd(length, "x")));
    refused(long("a", 5_000), [], /room for 4096/);
    const others = Array.from({ length: 8 }, (_, i) => long(`${i}`, 4_000));
    refused(long("a", 4_000), others, /room for \d{3}:/);
  });
});
