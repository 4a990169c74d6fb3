import assert from "node:assert/strict";
import { RESOURCES, type ObjectMeta, type PersistentVolumeClaim, type Pod } from "../../../kube/index.js";
import { plan, type PdStore, type PdView } from "../../../plan/index.js";
import { pdMember, pdStore, view } from "../../../plan/testing/plan-fixture.js";
import { ownedBy } from "../../../specs/index.js";
import { CLUSTERS, STORES, type RheaStoreObject } from "../deps.js";
import { containerWith, makeFixture, metadataOf, type Fixture } from "../testing/platform-fixture.js";
import { nextOrdinal, pdRecords, storeRecords, type RecordSources } from "./records.js";
import { readClocks } from "../times.js";

function sources(fixture: Fixture, view?: PdView): RecordSources {
  const times = readClocks({ monotonicMs: () => 0, wallMs: () => 0 });
  return { objects: fixture.objects(), caches: fixture.caches, times, runs: new Map(), goneNodes: new Map(), view };
}

function viewOf(stores: readonly Partial<PdStore>[], members: readonly string[] = []): PdView {
  return view({
    regions: [],
    members: members.map((name, index) => pdMember(index, { name, isLeader: index === 0 })),
    stores: stores.map((store, index) =>
      pdStore(index, { storeId: index + 1, regionCount: 0, leaderCount: 0, ...store }),
    ),
  });
}

const CLAIMS = RESOURCES.persistentVolumeClaims;
const SERVED = { "rheakv.io/initialised": "true" };
const WITH_LOG = { stores: { replicas: 3, logStorage: { size: "1Gi" } } };

/** The claim of the data of `demo-store-0`. */
const claim = (metadata: ObjectMeta = {}, phase = "Bound"): PersistentVolumeClaim => ({
  metadata: metadataOf("data-demo-store-0", metadata),
  status: { phase },
});
/** The pod of `demo-store-0`. */
const pod = (more: Pod = {}): Pod => ({ metadata: metadataOf("demo-store-0"), ...more });
const rheaStore = (clusterName: string, ordinal: number): RheaStoreObject => ({
  metadata: { name: `${clusterName}-store-${ordinal}`, namespace: "ns" },
  spec: { clusterName, ordinal },
});
const names = (records: readonly { readonly name: string }[]) => records.map(({ name }) => name);

/** What there is of a cluster. */
interface Given {
  readonly spec?: Parameters<typeof makeFixture>[0];
  readonly claims?: readonly PersistentVolumeClaim[];
  readonly pod?: Pod;
  readonly record?: RheaStoreObject;
  readonly view?: PdView;
}

function sourcesOf(given: Given): RecordSources {
  const fixture = makeFixture(given.spec);
  for (const each of given.claims ?? []) fixture.put(CLAIMS, each);
  if (given.pod !== undefined) fixture.put(RESOURCES.pods, given.pod);
  if (given.record !== undefined) fixture.put(STORES, given.record);
  return sources(fixture, given.view);
}

const firstStore = (given: Given) => storeRecords(sourcesOf(given))[0];

describe("records of stores", () => {
  it("are made of whatever bears a store's name, in the order of ordinals", () => {
    const seen = sourcesOf({
      record: rheaStore("demo", 10),
      claims: [{ metadata: metadataOf("data-demo-store-2") }],
      pod: { metadata: metadataOf("demo-store-1") },
      view: viewOf([{ name: "demo-store-0" }, { name: "demo-store-7", state: "tombstone" }]),
    });
    assert.deepEqual(names(storeRecords(seen)), ["demo-store-0", "demo-store-1", "demo-store-2", "demo-store-10"]);
  });

  it("leave other clusters and strangers out", () => {
    const foreign = { metadata: metadataOf("demo-store-1", { namespace: "other" }) };
    assert.deepEqual(storeRecords(sourcesOf({ record: rheaStore("demo2", 0), pod: foreign })), []);
  });

  it("take any proof that a store has served", () => {
    const proofs: readonly Given[] = [
      { claims: [claim({ annotations: SERVED })] },
      { record: { ...rheaStore("demo", 0), status: { initialised: true } } },
      { pod: pod({ status: { conditions: [{ type: "Ready", status: "True" }] } }) },
      { view: viewOf([{ name: "demo-store-0" }]) },
    ];
    for (const proof of proofs)
      assert.equal(firstStore({ claims: [claim()], ...proof })?.initialised, true, Object.keys(proof)[0]);
    assert.equal(firstStore({ claims: [claim()] })?.initialised, false);
  });

  it("have served also if the log's volume, which says so, is all that is left", () => {
    const left = claim(metadataOf("log-demo-store-3", { annotations: SERVED }));
    const record = firstStore({ spec: WITH_LOG, claims: [left] });
    assert.deepEqual([record?.name, record?.initialised], ["demo-store-3", true]);
  });

  it("tell a volume that is there from one that goes and one that is lost", () => {
    const cases = [
      { claims: [claim()], directory: "present" },
      { claims: [], directory: "missing" },
      { claims: [claim({}, "Lost")], directory: "missing" },
      { claims: [claim({ deletionTimestamp: "2026-01-01T00:00:00Z" })], directory: "terminating" },
    ];
    for (const { claims, directory } of cases) assert.equal(firstStore({ claims, pod: pod() })?.directory, directory);
  });

  it("have their disk for as long as their pod does, though the claim is gone or has lost its volume", () => {
    const lost = claim({}, "Lost");
    const lostAndDeleted = claim({ deletionTimestamp: "2026-01-01T00:00:00Z" }, "Lost");
    const runs = { running: { startedAt: "1970-01-01T00:00:00Z" } };
    const waits = { waiting: { reason: "CrashLoopBackOff" } };
    const ended = { terminated: { exitCode: 1, finishedAt: "1970-01-01T00:00:00Z" } };
    const cases = [
      { claims: [], phase: "Running", state: runs, directory: "terminating" },
      { claims: [], phase: "Running", state: waits, directory: "terminating" },
      { claims: [], phase: "Failed", state: ended, directory: "missing" },
      { claims: [lost], phase: "Running", state: runs, directory: "terminating" },
      { claims: [lost], phase: "Running", state: waits, directory: "missing" },
      { claims: [lostAndDeleted], phase: "Running", state: runs, directory: "terminating" },
      { claims: [lostAndDeleted], phase: "Running", state: waits, directory: "missing" },
    ];
    for (const { claims, phase, state, directory } of cases) {
      const containerStatuses = [containerWith({ restartCount: 1, state, lastState: ended })];
      const record = firstStore({ claims, pod: pod({ status: { phase, containerStatuses } }) });
      assert.equal(record?.directory, directory, JSON.stringify([claims.length, phase, state]));
    }
  });

  it("are known to be empty by the mark of whoever made their volume, for this very RheaCluster", () => {
    const wasCreatedEmpty = (annotations: Record<string, string>) =>
      firstStore({ claims: [claim({ annotations })] })?.wasCreatedEmpty;
    assert.equal(wasCreatedEmpty({ "rheakv.io/made-empty-for": "cluster-1" }), true);
    assert.equal(wasCreatedEmpty({ "rheakv.io/made-empty-for": "cluster-0" }), false);
    assert.equal(wasCreatedEmpty({}), false);
  });

  it("lack no volume that they never had, and have the one that they began with, whatever the spec says now", () => {
    assert.equal(firstStore({ spec: WITH_LOG, claims: [claim({ annotations: SERVED })] })?.directory, "present");
    const annotations = { ...SERVED, "rheakv.io/log-volume": "true" };
    assert.equal(firstStore({ claims: [claim({ annotations })] })?.directory, "missing");
  });

  it("know the node of a store that has no pod by the volume that is tied to it", () => {
    const fixture = makeFixture();
    fixture.put(CLAIMS, { ...claim(), spec: { volumeName: "pv-1" } });
    const term = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["node-2"] }] };
    fixture.put(RESOURCES.persistentVolumes, {
      metadata: { name: "pv-1" },
      spec: { nodeAffinity: { required: { nodeSelectorTerms: [term] } } },
    });
    assert.deepEqual(storeRecords(sources(fixture))[0]?.host, {
      name: "node-2",
      state: "gone",
      sinceMs: 0,
      isCordoned: false,
      labels: {},
    });
    const labels = { "kubernetes.io/hostname": "node-2" };
    const conditions = [{ type: "Ready", status: "Unknown" }];
    fixture.put(RESOURCES.nodes, {
      metadata: { name: "node-2", labels },
      spec: { unschedulable: true },
      status: { conditions },
    });
    const host = storeRecords(sources(fixture))[0]?.host;
    assert.deepEqual([host?.state, host?.isCordoned], ["notReady", true]);
  });

  it("are drained by the operator only where PD says that it asked", () => {
    for (const drainOrigin of ["operator", "user"]) {
      const view = viewOf([{ state: "draining", drainOrigin }]);
      const [record] = storeRecords(sources(makeFixture(), view));
      assert.equal(record?.drainedByOperator, drainOrigin === "operator");
    }
  });
});

describe("records of PD members", () => {
  /** A cluster of whose PD member only the status is left. */
  function withStatusOnly(): ReturnType<typeof makeFixture> {
    const fixture = makeFixture();
    const list = [{ name: "demo-pd-0", id: 1, state: "Down" as const, ready: false }];
    fixture.edit(CLUSTERS, "demo", { status: { pd: { ready: false, list } } });
    return fixture;
  }

  it("hold a member of which only the status is left: it has served", () => {
    const fixture = withStatusOnly();
    const [record] = pdRecords(sources(fixture));
    assert.deepEqual([record?.name, record?.initialised, record?.directory], ["demo-pd-0", true, "missing"]);
  });

  it("prove that nothing is left of a PD whose pods go on failing for want of their data: a new one begins", () => {
    const fixture = withStatusOnly();
    const actionsAfter = (exitCode: number) => {
      const container = containerWith({
        name: "pd",
        restartCount: 5,
        state: { waiting: { reason: "CrashLoopBackOff" } },
        lastState: { terminated: { exitCode, finishedAt: "1970-01-01T00:00:00Z" } },
      });
      const status = { phase: "Running", containerStatuses: [container] };
      fixture.put(RESOURCES.pods, { metadata: metadataOf("demo-pd-0"), status });
      const pds = pdRecords(sources(fixture));
      const seen = { pds, stores: [], nextOrdinal: 0, nextPdOrdinal: 1, view: undefined, wallMs: 0 };
      return plan(seen, fixture.objects().desired, 0);
    };
    const begun = actionsAfter(7).actions.find(({ kind }) => kind === "addPd");
    assert.ok(begun?.kind === "addPd" && begun.isFirst);
    const { actions, blocked } = actionsAfter(1);
    assert.ok(!actions.some(({ kind }) => kind === "addPd"), "its disk may be whole");
    const held = blocked.find(({ object }) => object === "demo-pd-0");
    assert.match(held?.reason ?? "", /goes with its pod: delete the pod if the data is not needed/);
    assert.equal(held?.isWaiting, undefined);
  });

  it("tell a PD member that was told whom to join", () => {
    const fixture = makeFixture();
    const put = (name: string, args: readonly string[]) =>
      fixture.put(RESOURCES.pods, { metadata: metadataOf(name), spec: { containers: [{ name: "pd", args }] } });
    put("demo-pd-0", ["--name=demo-pd-0"]);
    put("demo-pd-1", ["--join=demo-pd-0:7400"]);
    assert.deepEqual(
      pdRecords(sources(fixture)).map(({ joins }) => joins === true),
      [false, true],
    );
  });

  it("forget a member that PD has let go of", () => {
    const fixture = withStatusOnly();
    assert.deepEqual(names(pdRecords(sources(fixture, viewOf([], ["demo-pd-1"])))), ["demo-pd-1"]);
  });
});

describe("ordinals", () => {
  it("are above all that were ever given out, as far as anything remembers them", () => {
    const fixture = makeFixture();
    assert.equal(nextOrdinal(sources(fixture), "store"), 0);
    fixture.put(CLAIMS, { metadata: metadataOf("data-demo-store-3") });
    assert.equal(nextOrdinal(sources(fixture), "store"), 4);
    assert.equal(nextOrdinal(sources(fixture, viewOf([{ name: "demo-store-8", state: "tombstone" }])), "store"), 9);
    const annotations = { "rheakv.io/next-ordinal": "12" };
    fixture.put(RESOURCES.services, { metadata: { name: "demo-stores", namespace: "ns", annotations } });
    assert.equal(nextOrdinal(sources(fixture), "store"), 12);
    assert.equal(nextOrdinal(sources(fixture), "pd"), 0);
  });

  it("of PD members outlast their Service in the status", () => {
    const fixture = makeFixture();
    fixture.put(CLUSTERS, { ...fixture.get(CLUSTERS, "demo")!, status: { pd: { ready: true, nextOrdinal: 3 } } });
    assert.equal(nextOrdinal(sources(fixture), "pd"), 3);
    assert.equal(nextOrdinal(sources(fixture), "store"), 0);
  });
});

describe("objects of an earlier cluster of the same name", () => {
  const ownerReferences = ownedBy({ name: "demo", uid: "cluster-0" });
  const itsPod = { metadata: metadataOf("demo-store-0", { ownerReferences }) };

  it("are on their way out: neither its volumes nor its pods are taken over", () => {
    const seen = sourcesOf({ claims: [claim({ ownerReferences })], pod: itsPod });
    assert.deepEqual(storeRecords(seen), []);
    assert.equal(nextOrdinal(seen, "store"), 1);
  });

  it("are waited for where a volume was left to be taken over", () => {
    const record = firstStore({ claims: [claim()], pod: itsPod });
    assert.deepEqual([record?.directory, record?.process.kind], ["present", "stopping"]);
  });
});
