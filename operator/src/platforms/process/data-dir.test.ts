import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join, relative } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { createSourceReader } from "./cluster-source.js";
import { refuseLostState } from "./data-dir.js";
import { defaultClusterFile } from "./default-file.js";
import { layoutOf, type Layout } from "./layout.js";
import { startLocalCluster } from "./local-cluster.js";
import { lockDataDir, lockHolder } from "./lock.js";
import { resetLocalCluster, stopLocalCluster } from "./maintenance.js";
import { HOST, pickPort } from "./ports.js";
import { describeDifference, startedWith } from "./process-config.js";
import { newState, readState, writeState, type OperatorState } from "./state-file.js";

const CLUSTER =
  "apiVersion: rheakv.io/v1alpha1\nkind: RheaCluster\nmetadata: { name: demo }\nspec: { stores: { replicas: 3 } }\n";

const SPEC = { stores: { replicas: 3 } };
const STATE = newState("demo", { spec: SPEC }, 7);

describe("data directory", () => {
  const at = folderPerTest();
  let layout: Layout;
  beforeEach(() => void (layout = layoutOf(at("data"))));

  function startFrom(text: string) {
    writeFileSync(at("cluster.yaml"), text);
    return startLocalCluster({ dataDir: layout.root, source: { file: at("cluster.yaml") } });
  }

  it("is not begun where one was said to be moved or copied", async () => {
    for (const place of ["moved", "copied"] as const) {
      const started = startLocalCluster({ dataDir: layout.root, source: { cluster: { spec: SPEC } }, place });
      await assert.rejects(started, { code: "NOT_FOUND", message: /has no cluster: --data-dir names/ });
    }
    assert.deepEqual(readdirSync(at()), []);
  });

  it("is locked by one process, which a second one names", () => {
    const lock = lockDataDir(layout);
    const message = new RegExp(`is in use by process ${process.pid}`);
    assert.throws(() => lockDataDir(layout), { name: "RheaError", code: "LOCKED", message });
    lock.release();
    assert.equal(lockHolder(layout), undefined);
    lockDataDir(layout).release();
  });

  it("is taken over from a process that is gone, even if its number is used again", () => {
    mkdirSync(layout.operatorDir, { recursive: true });
    writeFileSync(layout.lockFile, JSON.stringify({ pid: process.pid, startToken: "before" }));
    const lock = lockDataDir(layout);
    assert.equal(lockHolder(layout)?.pid, process.pid);
    lock.release();
    assert.deepEqual(readdirSync(layout.operatorDir), []);
  });

  it("is not held by the process that holds what it is a copy of, which is not stopped either", async () => {
    const lock = lockDataDir(layout);
    await writeState(layout, STATE);
    const copy = layoutOf(at("copy"));
    cpSync(layout.root, copy.root, { recursive: true });
    assert.equal(lockHolder(copy), undefined);
    assert.equal(await stopLocalCluster(copy.root, () => assert.fail("it asks somebody to stop")), 0);
    lockDataDir(copy).release();
    assert.equal(lockHolder(layout)?.pid, process.pid);
    lock.release();
  });

  (existsSync("/dev/full") ? it : it.skip)("is released also on a full volume (needs /dev/full)", async () => {
    await writeState(layout, STATE);
    symlinkSync("/dev/full", `${layout.lockFile}.${process.pid}`);
    assert.equal(await stopLocalCluster(layout.root, () => undefined), 0);
  });

  it("keeps its state and refuses one of a later version", async () => {
    assert.equal(readState(layout), undefined);
    await writeState(layout, STATE);
    assert.deepEqual(readState(layout), STATE);
    await writeState(layout, { ...STATE, format: 3 });
    assert.throws(() => readState(layout), { name: "RheaError", code: "VERSION_UNSUPPORTED" });
    const { stores: _, ...incomplete } = STATE;
    for (const text of ["{", "", "null", "[]", "{}", '"x"', '{"format":1}', JSON.stringify(incomplete)]) {
      writeFileSync(layout.stateFile, text);
      assert.throws(() => readState(layout), { name: "RheaError", code: "CORRUPTION" }, text);
    }
  });

  it("is read as the version with one PD member wrote it", async () => {
    const { pds: _, nextPdOrdinal: __, ...rest } = STATE;
    const pd = { name: "demo-pd-0", port: 7400, statusPort: 7401, initialised: true };
    await writeState(layout, { ...rest, format: 1, pd } as unknown as OperatorState);
    const { pds, nextPdOrdinal, format } = readState(layout) ?? assert.fail("no state");
    assert.deepEqual({ pds, nextPdOrdinal, format }, { pds: [{ ...pd, ordinal: 0 }], nextPdOrdinal: 1, format: 2 });
  });

  it("is not reinitialized where the state is lost and stores are left", async () => {
    mkdirSync(join(layout.root, "stores", "demo-store-3"), { recursive: true });
    await assert.rejects(startFrom(CLUSTER), /state\.json is missing/);
    assert.equal(lockHolder(layout), undefined);
  });

  it("is not made for a wrong cluster file", async () => {
    await assert.rejects(startFrom(CLUSTER.replace("replicas: 3", "replicas: x")), {
      code: "INVALID_CONFIG",
      message: /cluster\.yaml:4:29: spec\.stores\.replicas is "x"/,
    });
    assert.deepEqual(readdirSync(at()), ["cluster.yaml"]);
  });

  it("belongs to one cluster", async () => {
    await writeState(layout, { ...STATE, name: "other" });
    await assert.rejects(startFrom(CLUSTER), /belongs to cluster other/);
  });

  it("is not deleted unless it is a cluster's", async () => {
    writeFileSync(at("precious"), "");
    await assert.rejects(
      resetLocalCluster(at(), () => undefined),
      /not a cluster's data directory/,
    );
    assert.deepEqual(readdirSync(at()), ["precious"]);
  });

  function write(...files: string[]): void {
    for (const file of files) {
      mkdirSync(dirname(join(layout.root, file)), { recursive: true });
      writeFileSync(join(layout.root, file), "");
    }
  }
  const CLUSTER_FILES = [
    "logs/demo-gateway.log",
    "operator/config/demo-gateway.yaml",
    "stores/demo-store-0/data/CURRENT",
    "logs/demo-pd-0.log.1",
    "operator/jobs/backup/key",
  ];

  it("is deleted by a reset if it has only the cluster's files", async () => {
    defaultClusterFile({ dataDir: layout.root });
    await writeState(layout, STATE);
    write(...CLUSTER_FILES);
    assert.equal(await resetLocalCluster(layout.root, () => undefined), "deleted");
    assert.deepEqual(readdirSync(at()), []);
  });

  it("keeps its user's files in a reset, also in the cluster's folders", async () => {
    const own = ["a.csv", "logs/app.log", "operator/config/a.yaml", "rheacluster.yaml", "stores/demo-store-0.bak/a"];
    await writeState(layout, STATE);
    write(...CLUSTER_FILES, ...own);
    assert.equal(await resetLocalCluster(layout.root, () => undefined), "others-kept");
    const left = readdirSync(layout.root, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
    assert.deepEqual(left.map(({ parentPath, name }) => relative(layout.root, join(parentPath, name))).sort(), own);
    refuseLostState(layout); // they do not pass for a cluster's
  });

  it("is not begun where the cluster would overwrite a file", async () => {
    write("cluster.json");
    await assert.rejects(startFrom(CLUSTER), { code: "INVALID_ARGUMENT", message: /needs the name .*cluster\.json/ });
  });
});

describe("cluster source", () => {
  const at = folderPerTest();

  it("reports each change of content once, refused ones too", () => {
    const file = at("cluster.yaml");
    const reader = createSourceReader({ file });
    writeFileSync(file, CLUSTER);
    const first = reader(undefined);
    assert.ok(first.kind === "accepted");
    assert.equal(reader(first.cluster).kind, "unchanged");
    writeFileSync(file, CLUSTER.replace("replicas: 3", "replicas: 2"));
    const second = reader(first.cluster);
    assert.ok(second.kind === "refused");
    assert.match(second.message, /stores\.replicas must be at least regions\.replicas/);
    assert.equal(reader(first.cluster).kind, "unchanged");
    writeFileSync(file, CLUSTER);
    assert.equal(reader(first.cluster).kind, "accepted");
  });
});

describe("cluster source that is no text", () => {
  const at = folderPerTest();
  const readOnce = (file: string) => createSourceReader({ file })(undefined);

  it("is refused at the first reconcile and when it becomes so, with the cause", () => {
    const file = at("cluster.yaml");
    const absent = readOnce(file);
    assert.ok(absent.kind === "refused");
    assert.match(absent.message, /cluster\.yaml cannot be read: ENOENT/);
    const directory = readOnce(at());
    assert.ok(directory.kind === "refused");
    assert.match(directory.message, /cannot be read: EISDIR/);
    writeFileSync(file, CLUSTER);
    const reader = createSourceReader({ file });
    assert.equal(reader(undefined).kind, "accepted");
    writeFileSync(file, Buffer.from([0xff, 0xfe, 0x00]));
    const garbage = reader(undefined);
    assert.ok(garbage.kind === "refused");
    assert.match(garbage.message, /cluster\.yaml: the file is not UTF-8 text/);
    rmSync(file);
    assert.equal(reader(undefined).kind, "refused");
    assert.equal(reader(undefined).kind, "unchanged");
  });
});

describe("ports", () => {
  it("takes the wanted one where it is free, and another where it is busy or spoken for", async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
    const address = server.address();
    assert.ok(typeof address === "object" && address !== null);
    try {
      assert.notEqual(await pickPort([address.port], new Set()), address.port);
    } finally {
      await new Promise((resolve) => server.close(resolve));
    }
    assert.equal(await pickPort([address.port], new Set()), address.port);
    assert.notEqual(await pickPort([address.port], new Set([address.port])), address.port);
  });
});

describe("settings of a process", () => {
  const withPds = (...ports: number[]) => ({
    ...STATE,
    pds: ports.map((port, ordinal) => ({
      name: `demo-pd-${ordinal}`,
      ordinal,
      port,
      statusPort: 0,
      initialised: true,
    })),
  });
  const state = withPds(7400);
  const desired = {
    logLevel: "info",
    raft: { tickMs: 100, electionTicks: 8, heartbeatTicks: 2 },
    procedures: {},
    plugins: {},
  } as Parameters<typeof startedWith>[1];

  it("differ where a user changed them or PD has moved", () => {
    const started = startedWith(state, desired);
    assert.equal(describeDifference(started, startedWith(state, desired)), undefined);
    const changed = { ...desired, raft: { ...desired.raft, tickMs: 50 } };
    assert.equal(
      describeDifference(started, startedWith(withPds(7402), changed)),
      "raft.tickMs 100 -> 50, pd 127.0.0.1:7400 -> 127.0.0.1:7402",
    );
    const grown = startedWith(withPds(7400, 7402), desired);
    assert.equal(describeDifference(started, grown), undefined, "a store learns of other members from PD");
  });

  it("differ when the audit log is switched on or off, also for a process of an older release", () => {
    const [off, on] = [
      startedWith(state, desired),
      startedWith(state, { ...desired, audit: { enabled: true, reads: false } }),
    ];
    assert.equal(describeDifference(off, on), "audit.enabled default -> true");
    assert.equal(describeDifference({}, on), "audit.enabled default -> true");
    assert.equal(describeDifference(on, off), "audit.enabled true -> default");
  });

  it("do not differ by a key that the running process was not told", () => {
    assert.equal(describeDifference({ logLevel: "warn" }, startedWith(state, desired)), undefined);
    assert.equal(describeDifference(undefined, startedWith(state, desired)), undefined);
  });
});
