/** One use of every write of PD's metadata, for the recorded logs of `metadata/replay.test.ts`. */
import { ClusterConfig, PdGuestRecord, PdLoss } from "@rhea/proto";
import { VirtualTime } from "@rhea/testkit";
import { regionToProto } from "../cluster/index.js";
import { GuestMetadata } from "../metadata/guest-metadata.js";
import type { Records } from "../metadata/records.js";
import type { OperationView, Step } from "../operations/index.js";
import { TimestampOracle } from "../timestamps/index.js";
import { overWire } from "./requests.js";
import { NOW, sampleCluster, sampleDescriptor } from "./samples.js";

/** The members of `Records` that write nothing. */
export const READS = [
  "metadata",
  "featureLevel",
  "load",
  "members",
  "config",
  "readBootstrap",
  "guests",
  "guestAuthorities",
  "wasGuest",
  "close",
] as const;
type Write = Exclude<keyof Records, (typeof READS)[number]> | "timestamps" | "writeAsGuest";

const LEFT = sampleDescriptor(2, [1, 2], [3], { startKey: "", endKey: "m\xff" });
const RIGHT = sampleDescriptor(3, [1, 2], [3], { startKey: "m\xff", endKey: "" });
const BOOTSTRAP = { clusterId: 7, createdAt: NOW, firstRegion: regionToProto(LEFT) };
const LOSS = overWire(PdLoss, { since: NOW, evidence: "a store", rebuiltAt: NOW + 1, whole: true });
const GUEST = overWire(PdGuestRecord, {
  clusterId: 200,
  name: "g",
  authorities: "ca",
  origin: "user",
  admittedAt: NOW,
});
const PEER = { storeId: 4, peerId: 204 };
const STEPS: { [K in Step["kind"]]: Step & { kind: K } } = {
  addLearner: { kind: "addLearner", ...PEER },
  promote: { kind: "promote", ...PEER },
  transferLeader: { kind: "transferLeader", ...PEER },
  removePeer: { kind: "removePeer", ...PEER },
  split: { kind: "split", splitKey: "c", childRegionId: 5, childPeerIds: [6], furtherChildren: [] },
  merge: { kind: "merge", source: LEFT, target: RIGHT },
};
const OPERATION: OperationView = {
  operationId: 30,
  regionId: 2,
  kind: "replace-peer",
  origin: "user",
  reason: "asked",
  priority: 0,
  steps: Object.values(STEPS),
  confVer: 5,
  version: 3,
  currentStep: 1,
  state: "running",
  createdAtMs: NOW,
  stepStartedAtMs: NOW,
  finishedAtMs: 0,
  message: "",
};

/** They run in this order. Old logs hold these arguments, so do not change them. */
export const WRITES: Record<Write, (records: Records) => Promise<unknown>> = {
  bootstrap: async (records) => [await records.bootstrap(BOOTSTRAP), await records.bootstrap(BOOTSTRAP)],
  saveBootstrap: (records) => records.saveBootstrap({ ...BOOTSTRAP, restore: { backup: "b", since: NOW } }),
  moveIdEnd: async (records) => [
    await records.moveIdEnd(2, 100),
    await records.moveIdEnd(100, 200),
    await records.moveIdEnd(100, 300),
  ],
  saveFeatureLevel: (records) => records.saveFeatureLevel(10),
  saveConfig: (records) => records.saveConfig(overWire(ClusterConfig, { operationLimit: 3, logLevel: "debug" })),
  saveLoss: (records) => records.saveLoss(LOSS),
  saveMember: (records) =>
    records.saveMember({
      memberId: 26,
      name: "pd",
      address: "pd:1",
      raftAddress: "pd:2",
      incarnation: 3,
      version: "0.2.0",
      featureLevel: 10,
      state: "joining",
      uuid: "0a0b",
    }),
  async saveStore(records) {
    const drain = { drainTotal: 4, drainOrigin: "user", diskLost: true, diskLostReason: "empty", logFrame: 9 };
    const store = sampleCluster(1).stores.get(1);
    if (store)
      await records.saveStore({
        ...store,
        featureLevel: 1,
        ...drain,
        uuid: "0c",
        bootNonce: "0d",
        ownLabels: { zone: "a" },
        setLabels: { rack: "b" },
        slowCause: "disk",
      });
  },
  async savePins(records) {
    for (const storeId of [1, 2]) await records.savePins(storeId, [RIGHT]);
    await records.savePins(2, []);
  },
  saveRegions: (records) => records.saveRegions([LEFT, RIGHT], [9]),
  replaceRegions: (records) => records.replaceRegions([RIGHT]),
  async saveOperation(records) {
    for (const operationId of [30, 31]) await records.saveOperation({ ...OPERATION, operationId }, NOW);
  },
  removeOperation: (records) => records.removeOperation(30),
  removeOperations: (records) => records.removeOperations(),
  async saveGuest(records) {
    await records.saveGuest(GUEST, LOSS);
    await records.saveGuest({ ...GUEST, removed: true });
  },
  writeAsGuest: ({ metadata }) =>
    new GuestMetadata(metadata, GUEST.clusterId).put([{ key: "config", value: Buffer.of() }]),
  purgeGuest: (records) => records.purgeGuest(GUEST.clusterId),
  async saveAwaitsInit(records) {
    for (const awaitsInit of [true, false, true]) await records.saveAwaitsInit(awaitsInit);
  },
  timestamps({ metadata }) {
    const { clock, scheduler } = new VirtualTime();
    return new TimestampOracle({ clock, scheduler, metadata, onWindow: () => undefined }).raiseTo(2e12);
  },
};
