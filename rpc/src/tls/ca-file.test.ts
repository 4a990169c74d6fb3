import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import * as fc from "fast-check";
import { certificate, holder, type Holder } from "../testing/certificates.js";
import { CaFile, ISSUER_MARK } from "./ca-file.js";

const NO_CA = Buffer.alloc(0);

const caFile = (...parts: string[]) => new CaFile(parts.join(""));

function chainOf([first = "", ...rest]: readonly string[]): DetailedPeerCertificate {
  const issuerCertificate = rest.length === 0 ? undefined : chainOf(rest);
  return { raw: new X509Certificate(first).raw, issuerCertificate } as DetailedPeerCertificate;
}

describe("a CA file", () => {
  const [root, team, other, below] = [holder("root"), holder("team"), holder("other"), holder("below")];
  const [ROOT, TEAM, OTHER] = [certificate(root, root), certificate(team, root), certificate(other, root)];
  const MARK = `${ISSUER_MARK}\n`;
  const leafOf = (issuer: Holder) => certificate(holder("client"), issuer, NO_CA);
  const issuerOf = (file: CaFile, ...chain: string[]) =>
    file.issuerOf({ getPeerCertificate: () => chainOf(chain) })?.subject;
  /** Who vouches for certificates from the root, from each intermediate, and from a CA below the team's. */
  const verdicts = (file: CaFile) => [
    issuerOf(file, leafOf(root), ROOT),
    issuerOf(file, leafOf(team), TEAM, ROOT),
    issuerOf(file, leafOf(other), OTHER, ROOT),
    issuerOf(file, leafOf(below), certificate(below, team), TEAM, ROOT),
  ];

  it("with only a root trusts everything below it", () => {
    assert.deepEqual(verdicts(caFile(ROOT)), ["CN=root", "CN=root", "CN=root", "CN=root"]);
  });

  it("with an intermediate trusts that, and not its root", () => {
    for (const file of [caFile(TEAM), caFile(TEAM, ROOT), caFile(ROOT, TEAM)])
      assert.deepEqual(verdicts(file), [undefined, "CN=team", undefined, "CN=team"]);
  });

  it("trusts a marked CA only for what it has signed itself", () => {
    assert.deepEqual(verdicts(caFile(MARK, ROOT)), ["CN=root", undefined, undefined, undefined]);
    assert.deepEqual(verdicts(caFile(MARK, TEAM, MARK, ROOT)), ["CN=root", "CN=team", undefined, undefined]);
  });

  it("trusts a root beside its renewal", () => {
    const file = caFile(ROOT, certificate({ ...root, year: 2048 }, root));
    assert.equal(issuerOf(file, leafOf(root)), "CN=root");
  });

  it("vouches for nothing that only bears a CA's name, or whose signer is no CA", () => {
    assert.equal(issuerOf(caFile(ROOT), leafOf(holder("root")), ROOT), undefined);
    assert.equal(issuerOf(caFile(ROOT), leafOf(holder("team")), TEAM), undefined);
    assert.equal(issuerOf(caFile(ROOT), leafOf(team), certificate(team, root, NO_CA)), undefined);
  });

  it("finds marks among other text, in any order and with any line ends", async () => {
    const noise = fc.constantFrom("", "\r\n", "subject=CN = x\n", `${ISSUER_MARK}s\n`, `not ${ISSUER_MARK}\n`);
    const marks = fc.constantFrom("", MARK, ` ${ISSUER_MARK} \r\n`);
    const property = fc.property(noise, marks, noise, fc.boolean(), (before, mark, after, isRootFirst) => {
      const ofRoot = [before, mark, after, ROOT];
      const { issuers } = caFile(...(isRootFirst ? [...ofRoot, TEAM] : [before, TEAM, ...ofRoot]), MARK);
      assert.deepEqual(issuers.map(({ subject }) => subject).sort(), [...(mark ? ["CN=root"] : []), "CN=team"]);
    });
    await fc.assert(property, { numRuns: 20 });
  });
});
