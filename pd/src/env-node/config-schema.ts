/** The settings of `rhea-pd`. */
import { MEMBER_CONFIG, type ConfigSchema } from "@rhea/common";

/** Every key of `rhea-pd`, for `loadConfig`. */
export const PD_CONFIG = {
  clusterId: {
    type: "integer",
    min: 1,
    doc: "id of the cluster; default: that of dataDir, else of the members to join, else a random one",
  },
  copyOf: {
    type: "strings",
    default: [],
    doc: "ids of clusters of which dataDir may be a copy: it is taken over into cluster clusterId",
  },
  name: { type: "string", required: true, format: "name", doc: "name of this PD member" },
  address: {
    type: "string",
    default: "127.0.0.1:7400",
    format: "address",
    doc: "host:port to listen on; port 0 picks a free one",
  },
  advertiseAddress: {
    type: "string",
    format: "address",
    doc: "host:port under which others reach it; default: the one it listens on",
  },
  statusAddress: {
    type: "string",
    default: "127.0.0.1:7401",
    format: "address",
    doc: "host:port of the status pages (HTTP)",
  },
  dataDir: { type: "string", required: true, doc: "directory of its data" },
  join: {
    type: "strings",
    default: [],
    format: "address",
    doc: "host:port of PD's members: an empty dataDir becomes a new member there; later, further places to look for them",
  },
  initialState: {
    type: "string",
    values: ["new", "existing", "lost"],
    doc:
      'what an empty dataDir means: "new" a first start, "existing" a lost disk, "lost" that all members\' disks are lost: rheactl pd rebuild follows; ' +
      "default: a first start",
  },
  logLevel: {
    type: "string",
    default: "info",
    values: ["error", "warn", "info", "debug"],
    doc: "least level that is logged",
  },
  ...MEMBER_CONFIG,
  repair: {
    type: "string",
    default: "pd",
    values: ["pd", "operator"],
    doc: "who replaces peers on down stores: PD, or an operator through AddOperation",
  },
  replicas: { type: "integer", default: 3, min: 1, max: 7, doc: "voters per region: 1, 3, 5 or 7" },
  "region.maxBytes": { type: "integer", default: 96 * 1024 * 1024, min: 4096, doc: "a larger region is split; bytes" },
  "region.maxKeys": { type: "integer", default: 960_000, min: 2, doc: "a region with more keys is split" },
  "schedule.maxDownTimeMs": {
    type: "integer",
    default: 1_800_000,
    min: 1000,
    doc: "silence after which a store's peers count as lost; ms, below 6000 is taken as 6000",
  },
  "schedule.disconnectedAfterMs": {
    type: "integer",
    default: 20_000,
    min: 1000,
    doc: "silence after which a store gets nothing new; ms, below 6000 is taken as 6000",
  },
  "schedule.operationLimit": {
    type: "integer",
    default: 8,
    min: 1,
    doc: "concurrent operations of one kind that PD makes itself",
  },
  "schedule.leaderBalanceLimit": { type: "integer", default: 4, doc: "concurrent balance-leader operations; 0 = off" },
  "schedule.regionBalanceLimit": { type: "integer", default: 4, doc: "concurrent balance-region operations; 0 = off" },
  "schedule.isPaused": {
    type: "boolean",
    default: false,
    doc: "true: PD proposes nothing; requested operations still run",
  },
  "schedule.locationLabels": {
    type: "strings",
    default: ["zone", "rack", "host"],
    doc: "labels of failure domains, widest first",
  },
} as const satisfies ConfigSchema;
