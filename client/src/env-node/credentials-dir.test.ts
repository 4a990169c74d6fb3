import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { folderPerSuite } from "@rhea/testkit";
import { gatewayInVariables, withCredentialsDir } from "./credentials-dir.js";

describe("credentialsDir", () => {
  const folder = folderPerSuite();
  const files = () => ({ caFile: folder("ca.crt"), certFile: folder("tls.crt"), keyFile: folder("tls.key") });

  before(() => {
    const tls = { caFile: "ca.crt", certFile: "tls.crt", keyFile: "tls.key" };
    writeFileSync(folder("cluster.json"), JSON.stringify({ pd: ["pd:1"], stores: ["store:2"], clusterId: 7, tls }));
  });

  it("gives the addresses, the id and the files beside them, unless an option does", () => {
    const credentialsDir = folder(".");
    const common = { credentialsDir, clusterId: 7, tls: files() };
    assert.deepEqual(withCredentialsDir({ credentialsDir }, {}), { ...common, pd: ["pd:1"], stores: ["store:2"] });
    const unused = { RHEA_CREDENTIALS_DIR: "", RHEA_ENDPOINTS: "" };
    assert.deepEqual(withCredentialsDir({ credentialsDir, pd: ["other:3"] }, unused), { ...common, pd: ["other:3"] });
  });

  it("does not pass for the user in RHEA_USER", () => {
    const env = { RHEA_CREDENTIALS_DIR: folder("."), RHEA_USER: "reader.billing" };
    assert.throws(() => gatewayInVariables({}, env), /RHEA_USER needs RHEA_TOKEN_FILE/);
  });

  it("defaults to RHEA_CREDENTIALS_DIR, whose addresses RHEA_ENDPOINTS replaces", () => {
    const [env, common] = [{ RHEA_CREDENTIALS_DIR: folder(".") }, { clusterId: 7, tls: files() }];
    assert.deepEqual(withCredentialsDir({}, env), { ...common, pd: ["pd:1"], stores: ["store:2"] });
    assert.deepEqual(withCredentialsDir({ pd: ["a:1"] }, env), { ...common, pd: ["a:1"] });
    const RHEA_ENDPOINTS = "a:1, https://gateway,[::1]:2";
    assert.deepEqual(withCredentialsDir({}, { ...env, RHEA_ENDPOINTS }), { ...common, pd: ["a:1", "[::1]:2"] });
    const plain = { pd: ["a:1"], credentialsDir: false } as const;
    assert.deepEqual(withCredentialsDir(plain, env), plain);
  });

  it("names what is missing, empty or wrong", () => {
    const message = /credentialsDir: .*none.cluster\.json: .*mount the Secret/;
    assert.throws(() => withCredentialsDir({ credentialsDir: folder("none") }, {}), {
      code: "INVALID_CONFIG",
      message,
    });
    assert.throws(() => withCredentialsDir({ credentialsDir: "" }, {}), /credentialsDir is empty/);
    for (const [env, message] of [
      [{ RHEA_CREDENTIALS_DIR: "" }, /RHEA_CREDENTIALS_DIR is empty/],
      [{ RHEA_CREDENTIALS_DIR: folder("none") }, /RHEA_CREDENTIALS_DIR: cannot use/],
      [{ RHEA_ENDPOINTS: " " }, /RHEA_ENDPOINTS is empty/],
      [{ RHEA_ENDPOINTS: "https://gateway" }, /RHEA_ENDPOINTS has only gateways/],
      [{ RHEA_ENDPOINTS: "a:1,host" }, /RHEA_ENDPOINTS: "host" is neither/],
      [{ RHEA_ENDPOINTS: "ada:hunter2@a:1" }, /^(?!.*hunter2).*user name or password/],
    ] as const)
      assert.throws(() => withCredentialsDir({}, env), { code: "INVALID_CONFIG", message });
  });
});
