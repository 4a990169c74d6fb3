import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { KeyspaceInfo, toBytes } from "@rhea/proto";
import { folderPerTest } from "@rhea/testkit";
import { whyNobodyIsAdmitted } from "./admission.js";

const hasOpenssl = spawnSync("openssl", ["version"]).status === 0;

(hasOpenssl ? describe : describe.skip)("the settings of a keyspace under TLS (needs openssl)", () => {
  const path = folderPerTest();

  it("admit a client only with a valid CA or password login, and all that they need", () => {
    const args = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=own -keyout key";
    const ca = new X509Certificate(execFileSync("openssl", args.split(" "), { cwd: path(), stdio: "pipe" }));
    const [clientCas, clientNames] = [{ certificates: [ca.raw] }, { names: ["app"] }];
    const usual = { name: "shared", hasRoute: true, hasAuth: false, wallMs: Date.parse(ca.validTo) };
    for (const [settings, differences, expected] of [
      [{}, { hasAuth: true }, /--client-ca or --password-login/],
      [{ passwordLogin: true }, {}, /need a certificate/],
      [{ passwordLogin: true }, { hasAuth: true }, /^admitted/],
      [{ passwordLogin: true }, { hasAuth: true, hasRoute: false }, /own port/],
      [{ clientCas }, {}, /--client-names/],
      [{ clientCas }, { hasAuth: true }, /^admitted/],
      [{ clientCas, clientNames }, { hasRoute: null }, /^admitted/],
      [{ clientCas, clientNames }, { hasRoute: false }, /own port/],
      [{ clientCas }, { name: "own", hasRoute: false }, /^admitted/],
      [{ clientCas }, { name: "own", wallMs: usual.wallMs + 1 }, /expired/],
    ] as const) {
      const { hasAuth, wallMs, ...fields } = { ...usual, ...differences };
      const info = KeyspaceInfo.decode(toBytes(KeyspaceInfo, { ...fields, settings }));
      assert.match(whyNobodyIsAdmitted(info, hasAuth, wallMs) ?? "admitted", expected);
    }
  });
});
