import assert from "node:assert/strict";
import { plan } from "../plan.js";
import type { Host, Observed, PdMember, PdRecord } from "../observed.js";
import {
  DISK_LOST,
  KILLED,
  NOW,
  actionsOf,
  blockedOf,
  observed,
  pdMember,
  pdRecord,
  record,
  view,
  wanted,
} from "../testing/plan-fixture.js";

const LOST_HOST = (sinceMs: number): Host => ({ name: "h", state: "notReady", sinceMs, isCordoned: false, labels: {} });

/**
 * PD members: what the platform says of each, and what PD does; an absent second part is one that PD does not count.
 */
function pds(...parts: readonly (readonly [Partial<PdRecord>, Partial<PdMember>?])[]): Observed {
  return observed({
    pds: parts.map(([change], i) => pdRecord(i, change)),
    nextPdOrdinal: parts.length,
    view: view({ members: parts.flatMap(([, change], i) => (change === undefined ? [] : [pdMember(i, change)])) }),
  });
}

const three = wanted({ pdReplicas: 3 });
const leads = { isLeader: true };

describe("PD members", () => {
  it("begin with one that is told so", () => {
    const seen = { ...observed({ pds: [], nextPdOrdinal: 0, stores: [], nextOrdinal: 0 }), view: undefined };
    assert.deepEqual(actionsOf(seen, three).slice(0, 2), ["add demo-pd-0", "add demo-store-0"]);
  });

  it("join one at a time, when all that are there are healthy voters", () => {
    assert.deepEqual(actionsOf(pds([{}, leads]), three), ["add demo-pd-1"]);
    assert.deepEqual(actionsOf(pds([{}, leads], [{ initialised: false }]), three), []);
    assert.deepEqual(actionsOf(pds([{}, leads], [{ initialised: false }, { isVoter: false }]), three), []);
    assert.deepEqual(actionsOf(pds([{}, leads], [{}, {}]), three), ["add demo-pd-2"]);
    assert.deepEqual(actionsOf(pds([{}, leads], [{}, {}], [{}, {}]), three), []);
  });

  it("are not deleted on the view of a first member that was reinitialized on an emptied volume", () => {
    const seen = pds([{}, leads], [{ process: KILLED }], [{}]);
    const empty = view({ members: [pdMember(0, leads)], isBootstrapped: false, stores: [], regions: [] });
    assert.deepEqual(actionsOf({ ...seen, view: empty }, three), ["start demo-pd-1"]);
  });

  it("are not taken out on the view of one that is being restarted", () => {
    const restarted = { kind: "running", sinceMs: NOW - 1_000, isReady: false } as const;
    const beside = (process: PdRecord["process"]) => pds([{}, leads], [{ process: DISK_LOST }, {}], [{ process }, {}]);
    assert.deepEqual(actionsOf(beside(restarted), three), []);
    assert.deepEqual(actionsOf(beside({ ...restarted, isReady: true }), three), ["take demo-pd-1 out of pd"]);
  });

  it("never use a name again", () => {
    const seen = { ...pds([{}, leads]), nextPdOrdinal: 4 };
    assert.deepEqual(actionsOf(seen, three), ["add demo-pd-4"]);
  });

  it("go one at a time, the leader never", () => {
    assert.deepEqual(actionsOf(pds([{}, {}], [{}, {}], [{}, leads])), ["take demo-pd-1 out of pd"]);
    assert.deepEqual(actionsOf(pds([{}, {}], [{}], [{}, leads])), ["stop demo-pd-1"]);
    assert.deepEqual(actionsOf(pds([{}, {}], [{ process: { kind: "stopped" } }], [{}, leads])), [
      "delete the data of demo-pd-1",
    ]);
  });

  it("go where they do not serve before those that do, and never below a quorum", () => {
    const down = { process: KILLED } as const;
    const five = pds([{}, leads], [{}, {}], [{}, {}], [{}, {}], [down, { isHealthy: false }]);
    assert.ok(actionsOf(five, three).includes("take demo-pd-4 out of pd"));
    const two = pds([{}, leads], [{}, { isHealthy: false }], [{}, { isHealthy: false }]);
    assert.ok(!actionsOf(two).some((action) => action.startsWith("take")));
    assert.match(blockedOf(two), /demo-pd-2 is not removed: 1 of 3 voters are up, quorum is 2/);
  });

  for (const [what, change, isReplaced] of [
    ["whose disk is lost", { process: DISK_LOST }, true],
    ["whose volume is gone", { process: { kind: "stopped" }, directory: "missing" }, true],
    ["whose host has been lost for long", { host: LOST_HOST(NOW - 300_000) }, true],
    ["whose host has just been lost", { host: LOST_HOST(NOW - 299_000) }, false],
    ["that was killed", { process: KILLED }, false],
  ] as const satisfies readonly (readonly [string, Partial<PdRecord>, boolean])[]) {
    it(`${isReplaced ? "replaces" : "waits for"} one ${what}`, () => {
      const seen = pds([{}, leads], [change, { isHealthy: false }], [{}, {}]);
      assert.equal(/take demo-pd-1 out of pd|add demo-pd-3/.test(actionsOf(seen, three).join()), isReplaced);
    });
  }

  it("are not declared dead by the clocks of Kubernetes alone: PD's leader must have missed them for as long", () => {
    const isReplaced = (silentMs: number) => {
      const seen = pds([{}, leads], [{ host: LOST_HOST(NOW - 600_000) }, { isHealthy: false, silentMs }], [{}, {}]);
      return actionsOf(seen, three).includes("add demo-pd-3");
    };
    assert.deepEqual([4_000, 299_999, 300_000].map(isReplaced), [false, false, true]);
  });

  it("are replaced under a new name once the lost one is out", () => {
    const out = pds([{}, leads], [{ process: DISK_LOST }], [{}, {}]);
    assert.deepEqual(actionsOf(out, three), ["delete the data of demo-pd-1"]);
    const after = observed({
      pds: [pdRecord(0), pdRecord(2)],
      nextPdOrdinal: 3,
      view: view({ members: [pdMember(0, leads), pdMember(2)] }),
    });
    assert.deepEqual(actionsOf(after, three), ["add demo-pd-3"]);
  });

  it("serve until another has joined when their volume is being deleted, and then go, led by another", () => {
    const terminating = { directory: "terminating" } as const;
    assert.deepEqual(actionsOf(pds([terminating, leads])), ["add demo-pd-1"]);
    assert.deepEqual(actionsOf(pds([terminating, leads], [{ initialised: false }, { isVoter: false }])), []);
    assert.deepEqual(actionsOf(pds([terminating, leads], [{}, {}])), ["make demo-pd-1 the leader of pd"]);
    assert.deepEqual(actionsOf(pds([terminating, {}], [{}, leads])), ["take demo-pd-0 out of pd"]);
    assert.deepEqual(actionsOf(pds([terminating], [{}, leads])), ["stop demo-pd-0"]);
    assert.deepEqual(actionsOf(pds([terminating, {}], [{}, leads], [{}, {}]), three), ["add demo-pd-3"]);
  });

  it("are not restarted with changed settings while their volume is being deleted", () => {
    const process = { kind: "running", sinceMs: 0, outdated: "image v1 -> v2" } as const;
    const seen = pds([{ process, directory: "terminating" }, {}], [{}, leads], [{}, {}]);
    assert.deepEqual(actionsOf(seen, three), ["add demo-pd-3"]);
    assert.match(blockedOf(seen, three), /demo-pd-0: .* it is not restarted: its volume is being deleted/);
  });

  it("are not replaced without a quorum", () => {
    const seen = pds([{}, leads], [{ process: DISK_LOST }, { isHealthy: false }], [{}, { isHealthy: false }]);
    assert.ok(!actionsOf(seen, three).some((action) => action.startsWith("take")));
    assert.match(blockedOf(seen, three), /demo-pd-1: .* it is not replaced: 1 of 3 voters are up, quorum is 2/);
  });

  it("do not count as answering when those that answered have stopped since", () => {
    const stopped = { process: { kind: "stopped" } } as const;
    const seen = { ...pds([{}, leads], [stopped, {}], [stopped, {}]), stores: [] };
    assert.deepEqual(actionsOf(seen, three), ["start demo-pd-1", "start demo-pd-2"]);
    assert.match(blockedOf(seen, three), /PD is not responding/);
  });

  it("are not deleted on an answer of PD from before they joined", () => {
    const seen = pds([{}, leads], [{ process: { kind: "stopped" } }], [{}, {}]);
    assert.deepEqual(actionsOf({ ...seen, view: { ...(seen.view ?? view()), ageMs: 1_500 } }, three), []);
  });

  it("that PD counts and that are nowhere any more are taken out", () => {
    const seen = observed({
      view: view({ members: [pdMember(0, leads), pdMember(1), pdMember(2, { isHealthy: false })] }),
    });
    assert.deepEqual(
      actionsOf({ ...seen, pds: [pdRecord(0), pdRecord(1)], nextPdOrdinal: 2 }, wanted({ pdReplicas: 3 })),
      ["take demo-pd-2 out of pd"],
    );
  });

  it("stop after the stores when the cluster is suspended, the leader last", () => {
    const stopped = { process: { kind: "stopped" } } as const;
    const at = (first: Partial<PdRecord>) => ({
      ...pds([{}, leads], [first, {}], [first, {}]),
      stores: [],
    });
    const suspended = wanted({ pdReplicas: 3, suspend: true });
    assert.deepEqual(actionsOf(at({}), suspended), ["stop demo-pd-1", "stop demo-pd-2"]);
    assert.deepEqual(actionsOf(at({ process: { kind: "stopping", sinceMs: NOW } }), suspended), []);
    assert.deepEqual(actionsOf(at(stopped), suspended), ["stop demo-pd-0"]);
  });

  it("are reinitialized when nothing is left of any of them, and what is left otherwise is a person's to decide", () => {
    const gone = { process: { kind: "stopped" }, directory: "missing" } as const;
    const lost = (...parts: Partial<PdRecord>[]) => ({
      ...pds(...parts.map((one) => [one] as const)),
      view: undefined,
    });
    assert.deepEqual(plan(lost(gone, gone, gone), three, NOW).actions, [
      {
        kind: "addPd",
        name: "demo-pd-3",
        ordinal: 3,
        isFirst: true,
        reason: "the placement driver's data is gone on all members",
        proof: "nothing is left of it, and stores that have data keep serving",
        undo: "it is stopped with the cluster",
      },
    ]);
    const beginner = { initialised: false, process: { kind: "stopped" } } as const;
    const [again] = plan(lost(gone, gone, beginner), three, NOW).actions;
    assert.ok(again?.kind === "startPd" && again.isFirst);
    assert.equal(blockedOf(lost(gone, gone, beginner), three), "");
    const failed = { initialised: false, process: DISK_LOST } as const;
    assert.match(blockedOf(lost(gone, failed), three), /delete what is left of all members' directories/);
    assert.deepEqual(actionsOf(lost({ ...failed, directory: "missing" }), three), ["add demo-pd-1"]);
    const joiner = { initialised: false, joins: true } as const;
    // it would wait for the others for ever
    assert.deepEqual(actionsOf(lost(gone, gone, joiner), three), ["stop demo-pd-2"]);
    assert.deepEqual(actionsOf(lost(gone, {}, joiner), three), []);
    assert.match(blockedOf(lost(gone, gone, {}), three), /demo-pd-0: the placement driver's data is lost/);
    assert.deepEqual(actionsOf(lost(gone, gone, { process: DISK_LOST }), three), []);
    assert.match(
      blockedOf(lost(gone, { process: DISK_LOST }), three),
      /or delete what is left of all members' directories/,
    );
  });
});

describe("a PD member whose node has long been not ready", () => {
  const node = { name: "node-1", state: "ready", isCordoned: false, labels: { zone: "a" } } as const;
  const lost = { host: { ...node, state: "notReady", sinceMs: NOW - 600_000 } } as const;
  const unschedulable = {
    initialised: false,
    process: { kind: "pending", cause: "unschedulable", why: "no node suits it", sinceMs: NOW - 5_000 },
  } as const;
  const beside = (successor?: Partial<PdRecord>, own: Partial<PdRecord> = lost) =>
    pds([{}, leads], [own, { isHealthy: false }], [{}, {}], ...(successor ? [[successor] as const] : []));
  const removal = ["take demo-pd-1 out of pd"];

  it("is kept until its successor has a node", () => {
    assert.deepEqual(actionsOf(beside(), three), ["add demo-pd-3"]);
    assert.deepEqual(actionsOf(beside(unschedulable), three), []);
    assert.match(blockedOf(beside(unschedulable), three), /demo-pd-1: it keeps its volume until .* demo-pd-3/);
    assert.deepEqual(actionsOf(beside({ initialised: false, host: node }), three), removal);
  });

  it("stays if its node returns first", () => {
    const seen = pds([{}, leads], [{}, {}], [{}, {}], [unschedulable]);
    assert.deepEqual(actionsOf(seen, three), ["delete the data of demo-pd-3"]);
  });

  it("goes first if its node is deleted, or it holds its successor's quota or zone", () => {
    assert.deepEqual(actionsOf(beside(undefined, { host: { ...lost.host, state: "gone" } }), three), removal);
    const refusal = { why: "exceeded quota", sinceMs: NOW, isQuota: true };
    assert.ok(
      actionsOf(beside({ initialised: false, process: { kind: "stopped" }, refusal }), three).includes(removal.join()),
    );
    const podAntiAffinity = { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: "zone" }] };
    const byZone = { ...three, pdPod: { ...three.pdPod, template: { spec: { affinity: { podAntiAffinity } } } } };
    const schedulablePdHosts = [{ host: { ...node, name: "node-4" }, readySinceMs: 0 }];
    assert.deepEqual(actionsOf(beside(unschedulable), byZone), []);
    assert.deepEqual(actionsOf({ ...beside(unschedulable), schedulablePdHosts }, byZone), removal);
  });
});

describe("a placement driver that has lost its records", () => {
  const seen = observed({
    stores: [record(0), record(1, { process: DISK_LOST }), record(2, { process: KILLED })],
    view: view({ recordsLost: "store 5 holds data", stores: [], regions: [], isBootstrapped: false }),
  });

  it("has nothing changed: stores are started where they were, none is made, replaced, drained or deleted", () => {
    assert.deepEqual(actionsOf(seen, wanted({ storeReplicas: 5 })), ["start demo-store-2"]);
    assert.deepEqual(actionsOf(seen, wanted({ storeReplicas: 1 })), ["start demo-store-2"]);
  });

  it("says so in the status, for kubectl rhea recover", () => {
    assert.equal(plan(seen, wanted(), NOW).status.pd.hasLostData, true);
  });

  it("is Blocked with the command that ends it", () => {
    const { status } = plan(seen, wanted(), NOW);
    const blocked = status.conditions.find(({ type }) => type === "Blocked");
    assert.equal(blocked?.status, "True");
    assert.match(
      blocked.message,
      /^pd: .* lost its data \(store 5 holds data\); stores have lost theirs too: .* recover/,
    );
    assert.match(
      blockedOf({ ...seen, stores: [record(0)] }),
      /; the stores keep serving: run kubectl rhea pd demo rebuild/,
    );
    assert.doesNotMatch(blockedOf({ ...seen, stores: [record(0)] }), /\brecover\b/);
    assert.equal(status.conditions.find(({ type }) => type === "Ready")?.status, "False");
  });
});
