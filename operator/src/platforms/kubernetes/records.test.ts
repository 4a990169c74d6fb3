import assert from "node:assert/strict";
import { RESOURCES, type PersistentVolumeClaim, type Pod } from "../../kube/index.js";
import { plan, type PdStore, type PdView } from "../../plan/index.js";
import { pdMember, pdStore, view } from "../../plan/testing/plan-fixture.js";
import { labelsOf, type Component } from "../../specs/index.js";
import { CLUSTERS, STORES } from "./deps.js";
import { makeFixture, type Fixture } from "./testing/platform-fixture.js";
import { nextOrdinal, pdRecords, storeRecords, type RecordSources } from "./records.js";
import { takeTime } from "./times.js";

function sources(fixture: Fixture, view?: PdView): RecordSources {
  const times = takeTime({ monotonicMs: () => 0, wallMs: () => 0 });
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

const metadata = (name: string, component: Component, member: string) => ({
  name,
  namespace: "ns",
  labels: labelsOf({ name: "demo" }, component, member),
});
const claim = (member: string, more: Partial<PersistentVolumeClaim> = {}): PersistentVolumeClaim => ({
  metadata: metadata(`data-${member}`, "store", member),
  status: { phase: "Bound" },
  ...more,
});
const pod = (member: string, more: Partial<Pod> = {}): Pod => ({
  metadata: metadata(member, "store", member),
  ...more,
});
const names = (records: readonly { readonly name: string }[]) => records.map(({ name }) => name);

describe("records of stores", () => {
  it("are made of whatever bears a store's name, in the order of ordinals", () => {
    const fixture = makeFixture();
    fixture.put(STORES, {
      metadata: { name: "demo-store-10", namespace: "ns" },
      spec: { clusterName: "demo", ordinal: 10 },
    });
    fixture.put(RESOURCES.persistentVolumeClaims, claim("demo-store-2"));
    fixture.put(RESOURCES.pods, pod("demo-store-1"));
    const view = viewOf([{ name: "demo-store-0" }, { name: "demo-store-7", state: "tombstone" }]);
    assert.deepEqual(names(storeRecords(sources(fixture, view))), [
      ...["demo-store-0", "demo-store-1", "demo-store-2", "demo-store-10"],
    ]);
  });

  it("leave other clusters and strangers out", () => {
    const fixture = makeFixture();
    fixture.put(STORES, {
      metadata: { name: "demo2-store-0", namespace: "ns" },
      spec: { clusterName: "demo2", ordinal: 0 },
    });
    fixture.put(RESOURCES.pods, { metadata: { ...metadata("demo-store-1", "store", "x"), namespace: "other" } });
    assert.deepEqual(storeRecords(sources(fixture)), []);
  });

  it("take any proof that a store has served", () => {
    const proofs: readonly ((fixture: Fixture) => PdView | undefined)[] = [
      (fixture) => {
        const annotations = { "rheakv.io/initialised": "true" };
        fixture.put(RESOURCES.persistentVolumeClaims, {
          metadata: { ...metadata("data-demo-store-0", "store", "demo-store-0"), annotations },
        });
        return undefined;
      },
      (fixture) => {
        const spec = { clusterName: "demo", ordinal: 0 };
        fixture.put(STORES, {
          metadata: { name: "demo-store-0", namespace: "ns" },
          spec,
          status: { initialised: true },
        });
        return undefined;
      },
      (fixture) => {
        fixture.put(
          RESOURCES.pods,
          pod("demo-store-0", { status: { conditions: [{ type: "Ready", status: "True" }] } }),
        );
        return undefined;
      },
      () => viewOf([{ name: "demo-store-0" }]),
    ];
    for (const prove of proofs) {
      const fixture = makeFixture();
      fixture.put(RESOURCES.persistentVolumeClaims, claim("demo-store-0"));
      const view = prove(fixture);
      assert.equal(storeRecords(sources(fixture, view))[0]?.initialised, true, String(prove));
    }
    const fresh = makeFixture();
    fresh.put(RESOURCES.persistentVolumeClaims, claim("demo-store-0"));
    assert.equal(storeRecords(sources(fresh))[0]?.initialised, false);
  });

  it("have served also if the log's volume, which says so, is all that is left", () => {
    const fixture = makeFixture({ stores: { replicas: 3, logStorage: { size: "1Gi" } } });
    const left = {
      ...metadata("log-demo-store-3", "store", "demo-store-3"),
      annotations: { "rheakv.io/initialised": "true" },
    };
    fixture.put(RESOURCES.persistentVolumeClaims, { metadata: left, status: { phase: "Bound" } });
    const [record] = storeRecords(sources(fixture));
    assert.deepEqual([record?.name, record?.initialised], ["demo-store-3", true]);
  });

  it("tell a volume that is there from one that goes and one that is lost", () => {
    const cases = [
      { claims: [claim("demo-store-0")], directory: "present" },
      { claims: [], directory: "missing" },
      { claims: [claim("demo-store-0", { status: { phase: "Lost" } })], directory: "missing" },
      {
        claims: [
          claim("demo-store-0", {
            metadata: {
              ...metadata("data-demo-store-0", "store", "demo-store-0"),
              deletionTimestamp: "2026-01-01T00:00:00Z",
            },
          }),
        ],
        directory: "terminating",
      },
    ] as const;
    for (const { claims, directory } of cases) {
      const fixture = makeFixture();
      fixture.put(RESOURCES.pods, pod("demo-store-0"));
      for (const each of claims) fixture.put(RESOURCES.persistentVolumeClaims, each);
      assert.equal(storeRecords(sources(fixture))[0]?.directory, directory);
    }
  });

  it("have their disk for as long as their pod does, though the claim is gone or has lost its volume", () => {
    const lost = claim("demo-store-0", { status: { phase: "Lost" } });
    const runs = { running: { startedAt: "1970-01-01T00:00:00Z" } };
    const waits = { waiting: { reason: "CrashLoopBackOff" } };
    const ended = { terminated: { exitCode: 1, finishedAt: "1970-01-01T00:00:00Z" } };
    const cases = [
      { claims: [], phase: "Running", state: runs, directory: "terminating" },
      { claims: [], phase: "Running", state: waits, directory: "terminating" },
      { claims: [], phase: "Failed", state: ended, directory: "missing" },
      { claims: [lost], phase: "Running", state: runs, directory: "terminating" },
      { claims: [lost], phase: "Running", state: waits, directory: "missing" },
    ];
    for (const { claims, phase, state, directory } of cases) {
      const fixture = makeFixture();
      const container = {
        name: "store",
        image: "",
        imageID: "",
        ready: false,
        restartCount: 1,
        state,
        lastState: ended,
      };
      fixture.put(RESOURCES.pods, pod("demo-store-0", { status: { phase, containerStatuses: [container] } }));
      for (const each of claims) fixture.put(RESOURCES.persistentVolumeClaims, each);
      const [record] = storeRecords(sources(fixture));
      assert.equal(record?.directory, directory, JSON.stringify([claims.length, phase, state]));
    }
  });

  it("are known to be empty by the mark of whoever made their volume, for this very RheaCluster", () => {
    for (const [uid, isMadeEmpty] of [
      ["cluster-1", true],
      ["cluster-0", false],
      ["", false],
    ] as const) {
      const fixture = makeFixture();
      const about = metadata("data-demo-store-0", "store", "demo-store-0");
      const annotations = uid === "" ? {} : { "rheakv.io/made-empty-for": uid };
      fixture.put(RESOURCES.persistentVolumeClaims, claim("demo-store-0", { metadata: { ...about, annotations } }));
      assert.equal(storeRecords(sources(fixture))[0]?.isMadeEmpty, isMadeEmpty);
    }
  });

  it("lack no volume that they never had, and have the one that they began with, whatever the spec says now", () => {
    const initialised = { "rheakv.io/initialised": "true" };
    const directory = (spec: Parameters<typeof makeFixture>[0], annotations: Record<string, string>) => {
      const fixture = makeFixture(spec);
      const about = { ...metadata("data-demo-store-0", "store", "demo-store-0"), annotations };
      fixture.put(RESOURCES.persistentVolumeClaims, claim("demo-store-0", { metadata: about }));
      return storeRecords(sources(fixture))[0]?.directory;
    };
    const withLog = { stores: { replicas: 3, logStorage: { size: "1Gi" } } };
    assert.equal(directory(withLog, initialised), "present");
    assert.equal(directory({}, { ...initialised, "rheakv.io/log-volume": "true" }), "missing");
  });

  it("know the node of a store that has no pod by the volume that is tied to it", () => {
    const fixture = makeFixture();
    fixture.put(RESOURCES.persistentVolumeClaims, claim("demo-store-0", { spec: { volumeName: "pv-1" } }));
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
    const cluster = fixture.get(CLUSTERS, "demo");
    assert.ok(cluster);
    const list = [{ name: "demo-pd-0", id: 1, state: "Down" as const, ready: false }];
    fixture.put(CLUSTERS, { ...cluster, status: { pd: { ready: false, list } } });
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
      const container = {
        name: "pd",
        image: "",
        imageID: "",
        ready: false,
        restartCount: 5,
        state: { waiting: { reason: "CrashLoopBackOff" } },
        lastState: { terminated: { exitCode, finishedAt: "1970-01-01T00:00:00Z" } },
      };
      const status = { phase: "Running", containerStatuses: [container] };
      fixture.put(RESOURCES.pods, { metadata: metadata("demo-pd-0", "pd", "demo-pd-0"), status });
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
      fixture.put(RESOURCES.pods, {
        metadata: metadata(name, "pd", name),
        spec: { containers: [{ name: "pd", args: [...args] }] },
      });
    put("demo-pd-0", ["--initial-state=lost"]);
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
    fixture.put(RESOURCES.persistentVolumeClaims, claim("demo-store-3"));
    assert.equal(nextOrdinal(sources(fixture), "store"), 4);
    assert.equal(nextOrdinal(sources(fixture, viewOf([{ name: "demo-store-8", state: "tombstone" }])), "store"), 9);
    const annotations = { "rheakv.io/next-ordinal": "12" };
    fixture.put(RESOURCES.services, { metadata: { name: "demo-stores", namespace: "ns", annotations } });
    assert.equal(nextOrdinal(sources(fixture), "store"), 12);
    assert.equal(nextOrdinal(sources(fixture), "pd"), 0);
  });
});

describe("objects of an earlier cluster of the same name", () => {
  it("are on their way out: neither its volumes nor its pods are taken over", () => {
    const fixture = makeFixture();
    const owner = { apiVersion: "rheakv.io/v1alpha1", kind: "RheaCluster", name: "demo", uid: "cluster-0" };
    const member = "demo-store-0";
    const ownerReferences = [owner];
    fixture.put(RESOURCES.persistentVolumeClaims, {
      metadata: { ...metadata(`data-${member}`, "store", member), ownerReferences },
      status: { phase: "Bound" },
    });
    fixture.put(RESOURCES.pods, { metadata: { ...metadata(member, "store", member), ownerReferences } });
    assert.deepEqual(storeRecords(sources(fixture)), []);
    assert.equal(nextOrdinal(sources(fixture), "store"), 1);
  });

  it("are waited for where a volume was left to be taken over", () => {
    const fixture = makeFixture();
    const owner = { apiVersion: "rheakv.io/v1alpha1", kind: "RheaCluster", name: "demo", uid: "cluster-0" };
    fixture.put(RESOURCES.persistentVolumeClaims, claim("demo-store-0"));
    fixture.put(
      RESOURCES.pods,
      pod("demo-store-0", {
        metadata: { ...metadata("demo-store-0", "store", "demo-store-0"), ownerReferences: [owner] },
      }),
    );
    const [record] = storeRecords(sources(fixture));
    assert.deepEqual([record?.directory, record?.process.kind], ["present", "stopping"]);
  });
});
