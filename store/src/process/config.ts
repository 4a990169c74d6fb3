/** Every configuration key of `rhea-store`. One name in YAML, flag and environment. */
import { AUDIT_CONFIG, MEMBER_CONFIG, type ConfigOf, type Disk } from "@rhea/common";
import type { IdentityDirectories } from "@rhea/raft";

/** The schema for `loadConfig`. */
export const STORE_CONFIG = {
  name: {
    type: "string",
    required: true,
    format: "name",
    doc: "the store's name, unique in its cluster; never reuse it after a disk loss",
  },
  clusterId: {
    type: "integer",
    min: 1,
    doc: "the cluster's id; default: from dataDir, or from PD at the first start",
  },
  copyOf: {
    type: "strings",
    default: [],
    doc: "if dataDir is a copy of one of these clusters, adopt it into clusterId",
  },
  clusterName: { type: "string", default: "rhea", format: "name", doc: "the cluster's name in logs" },
  address: {
    type: "string",
    default: "127.0.0.1:7410",
    format: "address",
    doc: "host:port to listen on for clients; port 0 picks a free one",
  },
  statusAddress: {
    type: "string",
    default: "127.0.0.1:7411",
    format: "address",
    doc: "host:port of health, metrics and debug pages over HTTP",
  },
  "etcd.address": {
    type: "string",
    format: "address",
    doc: "host:port to serve keyspaces on, by etcd's API; default: none",
  },
  "etcd.keyspacePorts": {
    type: "strings",
    default: [],
    doc: "KEYSPACE=PORT: a port on the host of etcd.address that serves only this keyspace",
  },
  "etcd.serverNames": {
    type: "strings",
    default: [],
    doc: "KEYSPACE=HOST: a TLS server name that selects this keyspace on etcd.address",
  },
  "etcd.keyspaceDomain": {
    type: "string",
    doc: "the TLS server name KEYSPACE.DOMAIN selects that keyspace on etcd.address; default: none",
  },
  pd: { type: "strings", default: [], format: "address", doc: "host:port of PD's members" },
  fakePd: { type: "string", isPath: true, doc: "JSON file with fixed stores and regions, instead of PD" },
  dataDir: { type: "string", isPath: true, required: true, doc: "data directory" },
  logDir: {
    type: "string",
    isPath: true,
    doc: "directory of the write-ahead log, may be on another volume; default: dataDir/log",
  },
  engine: { type: "string", default: "leveldb", values: ["leveldb", "memory"], doc: "the key-value engine" },
  labels: { type: "map", default: {}, doc: "the store's location, for placement: zone, rack, host" },
  procedures: {
    type: "strings",
    isPath: true,
    default: [],
    doc: "modules of procedures: files, or folders of .mjs and .js files",
  },
  logLevel: {
    type: "string",
    default: "info",
    values: ["error", "warn", "info", "debug"],
    doc: "minimum log level",
  },
  ...AUDIT_CONFIG,
  ...MEMBER_CONFIG,
  "tls.pdCaFile": {
    type: "string",
    isPath: true,
    doc: "PEM file of the CAs to verify PD with, if PD belongs to another cluster; default: tls.caFile",
  },
  "raft.tickMs": { type: "integer", default: 75, min: 1, max: 10_000, doc: "ms per raft tick" },
  "raft.electionTicks": {
    type: "integer",
    default: 8,
    min: 3,
    max: 1_000,
    doc: "election timeout in ticks; a random amount is added",
  },
  "raft.heartbeatTicks": { type: "integer", default: 2, min: 1, max: 100, doc: "ticks between a leader's heartbeats" },
  "disk.reserveBytes": {
    type: "integer",
    default: 268_435_456,
    min: 0,
    doc: "below this many free bytes on a volume, accept only deletes and transfer leadership to stores with room",
  },
  "kept.ms": {
    type: "integer",
    default: 600_000,
    min: 0,
    doc: "minimum ms to keep a removed replica's data; shorter while the disk is short of space",
  },
  "sessions.idleMs": {
    type: "integer",
    default: 600_000,
    min: 1_000,
    doc: "ms to remember a client's last writes, to deduplicate retries; shorter under memory pressure",
  },
  "changelog.keepMs": {
    type: "integer",
    default: 3_600_000,
    min: 1_000,
    max: 2_592_000_000,
    doc: "ms to keep the changes of watched regions: for so long a watch can resume",
  },
  "changelog.maxBytes": {
    type: "integer",
    default: 268_435_456,
    min: 1_048_576,
    doc: "bytes of those changes on this store; the largest changelogs are cut first",
  },
  "overlay.maxBytes": {
    type: "integer",
    default: 67_108_864,
    min: 1_048_576,
    doc: "refuse writes as busy above this many bytes applied but not yet in the engine",
  },
  "verify.intervalMs": {
    type: "integer",
    default: 86_400_000,
    min: 0,
    doc: "compare each region's replicas once in this many ms; 0 = only on rheactl verify",
  },
  "leveldb.cacheBytes": {
    type: "integer",
    min: 0,
    doc: "bytes of cache, three quarters for rows and the rest for LevelDB's blocks; default: 1/16 of the heap limit, at least 32 MiB",
  },
  "leveldb.scrubRateBytes": {
    type: "integer",
    default: 4_194_304,
    min: 65_536,
    doc: "bytes of tables whose checksums are verified each second",
  },
  "leveldb.writeBufferBytes": {
    type: "integer",
    default: 33_554_432,
    min: 65_536,
    doc: "bytes of LevelDB's write buffer",
  },
  "leveldb.compression": { type: "boolean", default: true, doc: "whether LevelDB compresses blocks" },
  "shutdown.transferMs": {
    type: "integer",
    default: 3_000,
    min: 0,
    max: 600_000,
    doc: "ms to wait for leadership transfers on SIGTERM",
  },
} as const;

/** The values of {@link STORE_CONFIG}. */
export type StoreConfig = ConfigOf<typeof STORE_CONFIG>;

/** Holds a store's identity, and its engine in a folder of the engine's name. */
export const dataDirectoryOf = (dataDir: string): string => `${dataDir}/data`;

export function directoriesOf({ dataDir, logDir }: StoreConfig, disk: Disk): IdentityDirectories {
  return { disk, dataDirectory: dataDirectoryOf(dataDir), logDirectory: logDir ?? `${dataDir}/log` };
}
