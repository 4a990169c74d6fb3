import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { parseOptions, settingsOf, type EmbedOptions } from "./options.js";
import { planNode } from "./plan.js";

const GUIDE = /```yaml\n(.*?)```/s.exec(readFileSync(new URL("../README.md", import.meta.url), "utf8"))?.[1] ?? "";
const LIST = "127.0.0.1:8181,127.0.0.1:8182,127.0.0.1:8183";
const TLS = { caFile: "ca", certFile: "cert", keyFile: "key" };

const PD = { fake: false, initialPdServerList: "127.0.0.1:7400" };
const UNDER_PD = { placementDriverOptions: PD, clusterKeyFile: "key" };
const BOTH_TLS = { ...TLS, clientCertFile: "cert", clientKeyFile: "key" };

const plan = (options: unknown) => planNode(settingsOf(options as EmbedOptions));
function regionsOf(options: unknown) {
  const planned = plan(options);
  assert.ok(planned.kind === "fixed");
  return planned.fakePd.regions;
}
const node = (more: object = {}, ip = "127.0.0.1", port = 8181) => ({
  storeEngineOptions: { rocksDBOptions: { dbPath: "db" }, serverAddress: { ip, port } },
  ...more,
});

describe("options in a file", () => {
  it("are those of the RheaKV guide", () => {
    assert.deepEqual(parseOptions("guide.yaml", GUIDE), {
      clusterId: 1,
      clusterName: "rhea_test",
      placementDriverOptions: { fake: true },
      storeEngineOptions: {
        rocksDBOptions: { dbPath: "rhea_db/", sync: true },
        raftDataPath: "rhea_raft/",
        serverAddress: { ip: "127.0.0.1", port: 8181 },
      },
      initialServerList: LIST,
      onlyLeaderRead: true,
      failoverRetries: 2,
    });
  });

  const wrong = [
    ["an unknown key", "dbPath:", "dbPth:", 16, 5, /unknown key "storeEngineOptions.rocksDBOptions.dbPth"/],
    ["sync: false", "sync: true", "sync: false", 14, 11, /sync" must be true: .*would lose acknowledged writes/],
    ["a port that is none", "port: 8181", "port: 81810", 21, 11, /port" must be a whole number in 0\.\.65535/],
  ] as const;
  for (const [what, from, to, line, column, message] of wrong) {
    it(`are refused for ${what}, with file, line and column`, () => {
      const read = () => parseOptions("guide.yaml", GUIDE.replace(from, to));
      assert.throws(read, { code: "INVALID_CONFIG", message, details: { file: "guide.yaml", line, column } });
      assert.throws(read, { message: new RegExp(`^guide.yaml:${line}:${column}: `) });
    });
  }
});

describe("the plan of a node", () => {
  it("gives a call 5 s for each attempt that failoverRetries allows", () => {
    assert.equal(plan(parseOptions("guide.yaml", GUIDE)).client.timeoutMs, 15_000);
  });

  it("takes the election timeout under RheaKV's name, in whole ticks", () => {
    const ticks = (electionTimeoutMs?: number) =>
      plan({ storeEngineOptions: { rocksDBOptions: { dbPath: "db" }, commonNodeOptions: { electionTimeoutMs } } })
        .electionTicks;
    assert.deepEqual([ticks(), ticks(300), ticks(600), ticks(5_000)], [8, 4, 8, 67]);
    assert.throws(() => ticks(5), { code: "INVALID_CONFIG", message: /electionTimeoutMs/ });
  });

  it("does not depend on the order of servers and keys", () => {
    const one = plan(node({ initialServerList: LIST, splitKeys: ["g", "p"] }));
    const other = plan(node({ initialServerList: LIST.split(",").reverse().join(" , "), splitKeys: ["p", "g"] }));
    assert.deepEqual(other, one);
  });

  it("orders regions by the bytes of their keys", () => {
    const regions = regionsOf(node({ splitKeys: ["\u{1f600}", "\uff5e"] }));
    assert.deepEqual(
      regions.map(({ startKey, endKey }) => [String(startKey), String(endKey)]),
      [
        ["", "\uff5e"],
        ["\uff5e", "\u{1f600}"],
        ["\u{1f600}", ""],
      ],
    );
  });

  it("shares no peer with a node that was given another layout", () => {
    const layouts = [
      {},
      { initialServerList: LIST },
      { initialServerList: LIST.replace("8183", "8184") },
      { initialServerList: LIST, splitKeys: ["m"] },
      { initialServerList: LIST, clusterName: "other" },
    ];
    const peers = layouts.flatMap((more) => regionsOf(node(more)).flatMap(({ voters }) => voters));
    assert.equal(new Set(peers.map(({ peerId }) => peerId)).size, peers.length);
  });

  it("allows plain text off loopback only on request", () => {
    assert.deepEqual(plan(node({}, "::1")).security, { kind: "key", file: undefined });
    assert.deepEqual(plan(node({ insecure: true }, "10.0.0.1")).security, { kind: "insecure" });
    assert.equal(plan(node({ tls: TLS }, "10.0.0.1")).security.kind, "tls");
  });

  it("takes RheaKV's file with a PD, and asks the listed nodes for routes", () => {
    const underPd = "fake: false\n  pdGroupId: pd_test--1\n  initialPdServerList: 127.0.0.1:9180,127.0.0.1:9181";
    const { client } = plan({ ...parseOptions("guide.yaml", GUIDE.replace("fake: true", underPd)), insecure: true });
    assert.deepEqual([client.pd, client.stores?.join()], [["127.0.0.1:9180", "127.0.0.1:9181"], LIST]);
  });

  it("keeps the folder of a node under PD when its IP address changes", () => {
    for (const ip of ["127.0.0.1", "127.0.0.2"]) assert.equal(plan(node(UNDER_PD, ip)).folder, "port-8181");
  });

  const pdAt = (initialPdServerList?: string) =>
    node({ ...UNDER_PD, placementDriverOptions: { ...PD, initialPdServerList } });
  const wrong: readonly (readonly [what: string, options: unknown, message: RegExp])[] = [
    ["no options", undefined, /expected an object of options/],
    ["no folder", { storeEngineOptions: {} }, /dbPath is missing/],
    ["an unknown key", node({ clusterID: 2 }), /unknown key "clusterID"/],
    ["a wrong type", node({ onlyLeaderRead: "no" }), /"onlyLeaderRead" must be a boolean/],
    ["sync: false", { storeEngineOptions: { rocksDBOptions: { dbPath: "db", sync: false } } }, /must be true/],
    ["tls without files", node({ tls: { caFile: undefined } }), /tls has no caFile/],
    ["onFatal that is none", node({ onFatal: 5 }), /onFatal is no function/],
    ["a list without this node", node({ initialServerList: LIST }, "localhost"), /localhost:8181 is not in/],
    ["a server twice", node({ initialServerList: `${LIST},127.0.0.1:8182` }), /has 127.0.0.1:8182 twice/],
    ["port 0 in a list", node({ initialServerList: "127.0.0.1:0" }, "127.0.0.1", 0), /port in 1\.\.65535/],
    ["an empty split key", node({ splitKeys: [""] }), /splitKeys\[0\] is no key/],
    ["a split key twice", node({ splitKeys: ["a", "a"] }), /has "a" twice/],
    ["plain text on all addresses", node({}, "0.0.0.0"), /anybody who reaches 0.0.0.0:8181/],
    ["a name that begins like loopback", node({}, "127.0.0.1.example.com"), /anybody who reaches/],
    ["plain text to another machine", node({ initialServerList: "127.0.0.1:8181,b:1" }), /anybody who reaches b:1/],
    ["a part of TLS", node({ tls: { caFile: "ca" } }), /TLS needs all of/],
    ["TLS without the client's certificate", node({ tls: TLS, initialServerList: LIST }), /clientCertFile/],
    [
      "PD's addresses with fake: true",
      node({ placementDriverOptions: { ...PD, fake: true } }),
      /initialPdServerList applies only under PD/,
    ],
    ["labels without PD", node({ labels: { zone: "a" } }), /labels applies only under PD/],
    ["fake: false without PD's addresses", pdAt(), /needs .*initialPdServerList/],
    ["a URL for PD", pdAt("http://pd:1"), /initialPdServerList: "http:\/\/pd:1" is not host:port/],
    ["its own address for PD", pdAt(LIST), /PD is a separate process/],
    ["plain text to a PD on another machine", pdAt("pd:1"), /anybody who reaches pd:1/],
    [
      "PD without a port",
      { ...UNDER_PD, storeEngineOptions: { rocksDBOptions: { dbPath: "db" } } },
      /needs a serverAddress/,
    ],
    ["PD with split keys", node({ ...UNDER_PD, splitKeys: ["m"] }), /splitKeys needs fake: true/],
    ["PD without its key", node({ placementDriverOptions: PD }), /set clusterKeyFile/],
    ["PD with a wildcard address", node({ ...UNDER_PD, insecure: true }, "::"), /set advertiseAddress/],
    ["PD with TLS but no name", node({ ...UNDER_PD, tls: BOTH_TLS }), /needs name/],
    ["PD without the client's certificate", node({ ...UNDER_PD, tls: TLS }), /clientCertFile/],
    [
      "PD's CA for the store alone",
      node({ ...UNDER_PD, tls: { ...BOTH_TLS, pdCaFile: "ca" } }),
      /needs tls.clientCaFile/,
    ],
    ["another PD for the client", node({ ...UNDER_PD, client: { pd: ["a:1"] } }), /client.pd would be ignored/],
  ];
  for (const [what, options, message] of wrong)
    it(`refuses ${what}`, () => assert.throws(() => plan(options), { code: "INVALID_CONFIG", message }));
});
