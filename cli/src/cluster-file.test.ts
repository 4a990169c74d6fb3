import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { findCluster } from "./cluster-file.js";

describe("cluster file", () => {
  const at = folderPerTest();
  const place = (directory: string, content: string): void => {
    mkdirSync(join(directory, ".rhea"), { recursive: true });
    writeFileSync(join(directory, ".rhea", "cluster.json"), content);
  };
  const search = (more: object = {}): ReturnType<typeof findCluster> =>
    findCluster({ cwd: at("work", "deep"), projectRoot: at("project"), env: {}, ...more });

  beforeEach(() => {
    mkdirSync(at("work", "deep"), { recursive: true });
    mkdirSync(at("project"));
  });

  it("is found upwards from the working directory", () => {
    place(at("work"), '{"clusterId": 7, "pd": ["127.0.0.1:7400"], "stores": ["127.0.0.1:7410"]}');
    place(at("project"), '{"clusterId": 8, "pd": ["127.0.0.1:1"]}');
    const { pd, stores, clusterId } = search({ env: { RHEA_PD: "" } });
    assert.deepEqual([pd, stores, clusterId], [["127.0.0.1:7400"], ["127.0.0.1:7410"], 7]);
  });

  it("gives way neither to a saved login nor to RHEA_USER", () => {
    mkdirSync(at("config", "rhea"), { recursive: true });
    const url = "https://kv.example.com";
    writeFileSync(at("config", "rhea", "login.json"), JSON.stringify({ url, issuer: url, user: "a.b" }));
    const env = { XDG_CONFIG_HOME: at("config"), RHEA_USER: "c.d" };
    assert.equal(search({ env }).gateway?.user, "c.d");
    assert.throws(() => search({ env: { ...env, RHEA_PD: "127.0.0.1:1" } }), /RHEA_USER needs a login/);
    place(at("work"), '{"clusterId": 7, "pd": ["127.0.0.1:7400"]}');
    assert.throws(() => search({ env }), /RHEA_USER needs a login/);
    assert.equal(search({ env: { XDG_CONFIG_HOME: at("config") } }).clusterId, 7);
  });

  it("is found in the project from anywhere", () => {
    place(at("project"), '{"clusterId": 8, "pd": ["127.0.0.1:1"]}');
    assert.equal(search().clusterId, 8);
  });

  it("is refused in a copy of the data directory: it leads to the original", () => {
    const content = JSON.stringify({ clusterId: 7, pd: ["127.0.0.1:7400"], dataDir: at("work", ".rhea") });
    place(at("work"), content);
    assert.equal(search().clusterId, 7);
    place(at("copy"), content);
    for (const more of [{ cwd: at("copy") }, { dataDir: at("copy", ".rhea") }])
      assert.throws(() => search(more), { code: "INVALID_CONFIG", message: /is a copy and points to/ });
  });

  it("gives way to flags", () => {
    place(at("work"), '{"clusterId": 7, "pd": ["127.0.0.1:7400"]}');
    assert.deepEqual(search({ pd: "a:1, b:2" }).pd, ["a:1", "b:2"]);
    const { pd, stores } = search({ stores: "a:1" });
    assert.deepEqual([pd, stores], [[], ["a:1"]]);
    assert.equal(search({ clusterId: 3 }).clusterId, 3);
    place(at("elsewhere"), '{"clusterId": 5, "pd": ["127.0.0.1:7401"]}');
    assert.equal(search({ dataDir: "../../elsewhere/.rhea" }).clusterId, 5);
    assert.throws(() => search({ dataDir: "nowhere" }), { code: "INVALID_ARGUMENT", message: /nowhere.cluster\.json/ });
  });

  it("may lie anywhere and be named by flag or variable, with files that are named relative to it", () => {
    place(at("work"), '{"clusterId": 7, "pd": ["127.0.0.1:7400"]}');
    mkdirSync(at("etc"));
    const content = {
      clusterId: 9,
      pd: ["demo-pd:7400"],
      tls: { caFile: "ca.crt", certFile: "tls.crt", keyFile: "tls.key" },
    };
    writeFileSync(at("etc", "cluster.json"), JSON.stringify(content));
    const tls = { caFile: at("etc", "ca.crt"), certFile: at("etc", "tls.crt"), keyFile: at("etc", "tls.key") };
    const env = { RHEA_CLUSTER_FILE: at("etc", "cluster.json"), RHEA_PD: "other:1" };
    for (const found of [search({ clusterFile: "../../etc/cluster.json" }), search({ env })])
      assert.deepEqual([found.pd, found.clusterId, found.tls], [["demo-pd:7400"], 9, tls]);
    assert.deepEqual(search({ env, pd: "a:1" }).pd, ["a:1"]);
    assert.equal(search({ env, dataDir: "../.rhea" }).clusterId, 7, "a flag wins over the variable");
    assert.equal(search({ env: { RHEA_CLUSTER_FILE: "" } }).clusterId, 7);
  });

  it("must be there when it is named", () => {
    place(at("work"), '{"pd": ["a:1"]}');
    const missing = at("nowhere.json");
    assert.throws(() => search({ clusterFile: missing }), {
      code: "INVALID_ARGUMENT",
      message: /--cluster-file.*nowhere/,
    });
    assert.throws(() => search({ env: { RHEA_CLUSTER_FILE: missing } }), { message: /RHEA_CLUSTER_FILE.*nowhere/ });
  });

  it("is not looked for where RHEA_PD names a cluster", () => {
    assert.throws(() => search(), { code: "INVALID_ARGUMENT", message: /npm start.*RHEA_PD.*--pd/ });
    place(at("work"), '{"clusterId": 7, "pd": ["127.0.0.1:7400"]}');
    const { pd, clusterId } = search({ env: { RHEA_PD: "a:1,b:2" } });
    assert.deepEqual([pd, clusterId], [["a:1", "b:2"], undefined]);
  });

  describe("in RHEA_CREDENTIALS_DIR", () => {
    const secret = (more: object = {}) => ({ env: { RHEA_CREDENTIALS_DIR: at("secret", ".rhea"), ...more } });
    beforeEach(() => {
      const tls = { caFile: "ca.crt", certFile: "tls.crt", keyFile: "tls.key" };
      place(at("secret"), JSON.stringify({ pd: ["pd:1"], stores: ["store:2"], clusterId: 9, tls }));
      place(at("work"), '{"clusterId": 7, "pd": ["127.0.0.1:7400"]}');
    });

    it("wins over the local cluster, but not over a flag that names a cluster file", () => {
      assert.deepEqual(search(secret()).pd, ["pd:1"]);
      const { clusterId, tls } = search({ ...secret({ RHEA_ENDPOINTS: "a:1" }), dataDir: at("work", ".rhea") });
      assert.deepEqual([clusterId, tls], [7, undefined]);
    });

    it("gives the certificate and the id to addresses from elsewhere", () => {
      for (const given of [
        secret({ RHEA_ENDPOINTS: "https://gateway, a:1" }),
        secret({ RHEA_PD: "a:1" }),
        { ...secret({ RHEA_ENDPOINTS: "b:2" }), pd: "a:1" },
      ]) {
        const { pd, stores, clusterId, tls } = search(given);
        assert.deepEqual([pd, stores, clusterId, tls?.keyFile], [["a:1"], [], 9, at("secret", ".rhea", "tls.key")]);
      }
    });

    it("refuses empty, wrong and contradictory variables by name", () => {
      for (const [variables, message] of [
        [{ RHEA_CREDENTIALS_DIR: "" }, /RHEA_CREDENTIALS_DIR is empty/],
        [{ RHEA_CREDENTIALS_DIR: "nowhere" }, /RHEA_CREDENTIALS_DIR: .*nowhere/],
        [{ RHEA_ENDPOINTS: "https://gateway" }, /RHEA_ENDPOINTS has only gateways/],
        [{ RHEA_ENDPOINTS: "a:1", RHEA_PD: "b:2" }, /both RHEA_PD and RHEA_ENDPOINTS/],
        [{ RHEA_CLUSTER_FILE: "file" }, /both RHEA_CLUSTER_FILE and RHEA_CREDENTIALS_DIR/],
      ] as const)
        assert.throws(() => search(secret(variables)), { message });
    });
  });

  it("is refused with its path when it is broken", () => {
    place(at("work"), "{");
    assert.throws(() => search(), { code: "INVALID_CONFIG", message: /work.*cluster\.json: it is not JSON/ });
    place(at("work"), '{"pd": []}');
    assert.throws(() => search(), { code: "INVALID_CONFIG", message: /not a list of addresses/ });
  });

  it("takes TLS files from flags, variables and the file, in this order, all or none", () => {
    place(
      at("work"),
      '{"pd": ["a:1"], "tls": {"caFile": "tls/ca.crt", "certFile": "tls/tls.crt", "keyFile": "/k/tls.key"}}',
    );
    const near = (name: string): string => at("work", ".rhea", "tls", name);
    assert.deepEqual(search().tls, { caFile: near("ca.crt"), certFile: near("tls.crt"), keyFile: "/k/tls.key" });
    const env = { RHEA_CA_FILE: "/e/ca", RHEA_CERT_FILE: "/e/crt", RHEA_KEY_FILE: "/e/key" };
    assert.deepEqual(search({ env, tls: { caFile: "mine/ca" } }).tls, {
      caFile: at("work", "deep", "mine", "ca"),
      certFile: "/e/crt",
      keyFile: "/e/key",
    });
    assert.throws(() => search({ tls: { certFile: "c" } }), {
      code: "INVALID_CONFIG",
      message: /--ca-file \(RHEA_CA_FILE\) and --key-file \(RHEA_KEY_FILE\) missing/,
    });
    place(at("work"), '{"pd": ["a:1"], "tls": {"caFile": "x"}}');
    assert.throws(() => search(), { code: "INVALID_CONFIG", message: /"certFile" and "keyFile" missing/ });
    place(at("work"), '{"pd": ["a:1"]}');
    assert.equal(search().tls, undefined);
  });
});
