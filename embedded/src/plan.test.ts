import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { parseOptions, settingsOf, type EmbedOptions } from "./options.js";
import { planNode } from "./plan.js";

const GUIDE = /```yaml\n(.*?)```/s.exec(readFileSync(new URL("../README.md", import.meta.url), "utf8"))?.[1] ?? "";
const LIST = "127.0.0.1:8181,127.0.0.1:8182,127.0.0.1:8183";
const TLS = { caFile: "ca", certFile: "cert", keyFile: "key" };

const plan = (options: unknown) => planNode(settingsOf(options as EmbedOptions));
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
    ["a real PD", "fake: true", "fake: false", 9, 9, /fake" must be true: .*connect/],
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

  it("does not depend on the order of servers and keys", () => {
    const one = plan(node({ initialServerList: LIST, splitKeys: ["g", "p"] }));
    const other = plan(node({ initialServerList: LIST.split(",").reverse().join(" , "), splitKeys: ["p", "g"] }));
    assert.deepEqual(other, one);
  });

  it("orders regions by the bytes of their keys", () => {
    const { regions } = plan(node({ splitKeys: ["\u{1f600}", "\uff5e"] })).fakePd;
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
    const peers = layouts.flatMap((more) => plan(node(more)).fakePd.regions.flatMap(({ voters }) => voters));
    assert.equal(new Set(peers.map(({ peerId }) => peerId)).size, peers.length);
  });

  it("allows plain text off loopback only on request", () => {
    assert.deepEqual(plan(node({}, "::1")).security, { kind: "key", file: undefined });
    assert.deepEqual(plan(node({ insecure: true }, "10.0.0.1")).security, { kind: "insecure" });
    assert.equal(plan(node({ tls: TLS }, "10.0.0.1")).security.kind, "tls");
  });

  const wrong: readonly (readonly [what: string, options: unknown, message: RegExp])[] = [
    ["no options", undefined, /expected an object of options/],
    ["no folder", { storeEngineOptions: {} }, /dbPath is missing/],
    ["an unknown key", node({ clusterID: 2 }), /unknown key "clusterID"/],
    ["a wrong type", node({ onlyLeaderRead: "no" }), /"onlyLeaderRead" must be a boolean/],
    ["sync: false", { storeEngineOptions: { rocksDBOptions: { dbPath: "db", sync: false } } }, /must be true/],
    ["tls without files", node({ tls: { caFile: undefined } }), /tls has no caFile/],
    ["a logger that is none", node({ logger: {} }), /no method log/],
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
  ];
  for (const [what, options, message] of wrong)
    it(`refuses ${what}`, () => assert.throws(() => plan(options), { code: "INVALID_CONFIG", message }));
});
