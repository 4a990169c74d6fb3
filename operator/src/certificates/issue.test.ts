import assert from "node:assert/strict";
import { X509Certificate, generateKeyPairSync } from "node:crypto";
import { CaFile, endorserIdOf, endorserLine } from "@rhea/rpc";
import { createRandom } from "@rhea/testkit";
import { createCa, issue } from "./issue.js";

describe("a backdated certificate", () => {
  it("is dated by its request only if the CA file names its endorser", async () => {
    const terms = { nowMs: 1_800_000_000_000, validMs: 86_400_000, rng: createRandom(1) };
    const ca = await createCa({ name: "test", ...terms });
    const [endorser, stranger] = [generateKeyPairSync("ed25519").privateKey, generateKeyPairSync("ed25519").privateKey];
    const endorserKeyPem = endorser.export({ type: "pkcs8", format: "pem" });
    const subject = { commonName: "ada", uri: "rhea://7/client/ada", dnsNames: [], ipAddresses: [] };
    const { certPem } = await issue({ ca, ...subject, usages: "client", endorserKeyPem, ...terms });
    const { raw, validFrom } = new X509Certificate(certPem);
    const lines = [endorser, stranger].map((key) => endorserLine("0".repeat(64), endorserIdOf(key)));
    assert.ok(Date.parse(validFrom) < terms.nowMs);
    assert.deepEqual(
      [...lines, ""].map((line) => new CaFile(line + ca.certPem).issuedAtMs(raw)),
      [terms.nowMs, Date.parse(validFrom), Date.parse(validFrom)],
    );
  });
});
