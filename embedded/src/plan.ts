/**
 * Derives an embedded node's store id, regions, security and client options from its validated options. Pure. `fakePd`
 * is a static list of stores and regions that replaces the placement driver.
 */
import type { ConnectOptions } from "@rhea/client";
import { RheaError, crc32, isLoopbackAddress, joinAddress, tlsFiles, type TlsFiles } from "@rhea/common";
import { STORE_CONFIG, type FakePd, type InitialRegion, type StoreConfig } from "@rhea/store";
import type { Settings } from "./options.js";

/** The address of a node without a port. No connection is ever made to it. */
const NO_PORT = "in-process:0";
const MAX_NODES = 9;
const MAX_SPLIT_KEYS = 99;
const MAX_KEY_BYTES = 4_096;
/** RheaKV's time for one attempt. */
const ATTEMPT_MS = 5_000;
const ADDRESS = /^(?:[a-z0-9._-]+|\[[0-9a-f:.]+\]):(\d{1,5})$/;
const WILDCARD = /^(?:0\.0\.0\.0|\[[0:]+\]):/;
const PD_LIST = "placementDriverOptions.initialPdServerList";
const ONLY_UNDER_PD = [
  PD_LIST,
  "placementDriverOptions.pdGroupId",
  "name",
  "advertiseAddress",
  "labels",
  "replacesStore",
  "tls.pdCaFile",
  "tls.clientCaFile",
] as const;
/** Recorded in place of a layout. Releases without this mode refuse it as another layout. */
const PD_LAYOUT = JSON.stringify({ placementDriver: true });

/** What all nodes of a cluster without PD agree on forever. Nodes that differed in it could form two majorities. */
export interface Layout {
  readonly clusterName: string;
  /** Sorted; store N is the N-th. Empty for a single node, whose address may change. */
  readonly initialServerList: readonly string[];
  /** In the order of their bytes. */
  readonly splitKeys: readonly string[];
}

export type Security =
  /** There is no port to guard. */
  | { readonly kind: "closed" }
  | {
      readonly kind: "tls";
      readonly store: TlsFiles;
      readonly client: TlsFiles | undefined;
      readonly pdCaFile?: string | undefined;
    }
  /** Plain text; other nodes prove themselves by a key. Without a file: the default one. */
  | { readonly kind: "key"; readonly file: string | undefined }
  | { readonly kind: "insecure" };

interface CommonPlan {
  /** The node's own folder, within `dbPath` and `raftDataPath`. */
  readonly folder: string;
  /** The store's name, which appears in its certificate. Undefined: generated at the first start. */
  readonly name: string | undefined;
  readonly clusterName: string;
  readonly address: string;
  readonly engine: "leveldb" | "memory";
  readonly dbPath: string;
  readonly raftDataPath: string;
  readonly procedures: readonly string[];
  readonly changelog: Readonly<Record<"changelog.keepMs" | "changelog.maxBytes", number>>;
  readonly electionTicks: number;
  readonly avoidsLeaders: boolean;
  readonly security: Security;
  readonly client: ConnectOptions;
}

/** A node whose options fix the cluster's nodes and regions. */
export interface FixedPlan extends CommonPlan {
  readonly kind: "fixed";
  readonly layout: Layout;
  readonly fakePd: FakePd;
}

/** A node that is a store of a PD. */
export interface PdPlan extends CommonPlan {
  readonly kind: "pd";
  readonly store: Pick<StoreConfig, "pd" | "clusterId" | "advertiseAddress" | "labels">;
  readonly replacesStore: number | undefined;
}

export type NodePlan = FixedPlan | PdPlan;

function refuse(message: string): never {
  throw new RheaError("INVALID_CONFIG", `embed: ${message}`);
}

/** Throws INVALID_CONFIG for options that do not fit together. */
export function planNode(settings: Settings): NodePlan {
  return settings["placementDriverOptions.fake"] === false ? planUnderPd(settings) : planFixed(settings);
}

function planCommon(settings: Settings): Omit<CommonPlan, "folder" | "name" | "address" | "security" | "client"> {
  const dbPath = settings["storeEngineOptions.rocksDBOptions.dbPath"] ?? "";
  if (dbPath === "") refuse("storeEngineOptions.rocksDBOptions.dbPath is missing: name a folder for the data");
  const raftDataPath = settings["storeEngineOptions.raftDataPath"] ?? dbPath;
  if (raftDataPath === "") refuse("storeEngineOptions.raftDataPath is empty: name a folder, or leave it out");
  const electionTimeoutMs = settings["storeEngineOptions.commonNodeOptions.electionTimeoutMs"];
  return {
    clusterName: settings.clusterName ?? "rhea",
    engine: settings["storeEngineOptions.storageType"] === "Memory" ? "memory" : "leveldb",
    dbPath,
    raftDataPath,
    procedures: settings.procedures ?? [],
    electionTicks:
      electionTimeoutMs === undefined
        ? STORE_CONFIG["raft.electionTicks"].default
        : Math.ceil(electionTimeoutMs / STORE_CONFIG["raft.tickMs"].default),
    avoidsLeaders: settings.avoidLeaders ?? false,
    changelog: {
      "changelog.keepMs": settings["changelog.keepMs"] ?? STORE_CONFIG["changelog.keepMs"].default,
      "changelog.maxBytes": settings["changelog.maxBytes"] ?? STORE_CONFIG["changelog.maxBytes"].default,
    },
  };
}

function planUnderPd(settings: Settings): PdPlan {
  const common = planCommon(settings);
  const { name, clusterId, advertiseAddress, labels = {}, replacesStore, initialServerList, splitKeys = [] } = settings;
  const pd = addressesOf(PD_LIST, settings[PD_LIST] ?? refuse(`fake: false needs ${PD_LIST}, the addresses of PD`));
  const address =
    ownAddress(settings) ?? refuse("fake: false needs a serverAddress, at which other nodes reach this one");
  const advertised = advertiseAddress ?? address;
  if (WILDCARD.test(advertised) || advertiseAddress?.endsWith(":0") === true)
    refuse(`other nodes cannot reach ${advertised}: set advertiseAddress to this node's host and port`);
  if (pd.includes(advertised))
    refuse(`${PD_LIST} has this node's address ${advertised}: PD is a separate process, rhea-pd`);
  if (splitKeys.length > 0) refuse("splitKeys needs fake: true: PD splits regions by itself, or on rheactl split");
  const stores = initialServerList === undefined ? [] : addressesOf("initialServerList", initialServerList);
  const security = securityOf(settings, [address, advertised, ...pd, ...stores]);
  if (security.kind === "key" && security.file === undefined)
    refuse("PD must authenticate this node: set clusterKeyFile to PD's --cluster-key-file, or tls, or insecure: true");
  if (security.kind === "tls" && name === undefined)
    refuse("tls with fake: false needs name, as in the certificate's URI rhea://CLUSTER_ID/store/NAME");
  return {
    ...common,
    kind: "pd",
    // Without the host, so that a node whose IP address has changed still finds its data.
    folder: name ?? `port-${portOf(address)}`,
    name,
    address,
    security,
    store: { pd, clusterId, advertiseAddress, labels },
    replacesStore,
    client: { pd, stores, clusterId, labels, ...readsOf(settings), ...timeoutOf(settings) },
  };
}

function planFixed(settings: Settings): FixedPlan {
  const common = planCommon(settings);
  const misplaced = ONLY_UNDER_PD.find((key) => settings[key] !== undefined);
  if (misplaced !== undefined)
    refuse(`${misplaced} applies only under PD: set placementDriverOptions.fake to false, or leave it out`);
  const own = ownAddress(settings);
  const servers = serversOf(settings.initialServerList, own);
  const address = own ?? NO_PORT;
  // Its JSON is stored with the data, compared as text and hashed into peer ids, so its fields, their order and their
  // defaults must not change.
  const layout: Layout = {
    clusterName: common.clusterName,
    initialServerList: servers.length > 1 ? servers : [],
    splitKeys: sortedKeys(settings.splitKeys ?? []),
  };
  const clusterId = settings.clusterId ?? 1;
  const stores = servers.map((at, i) => ({ storeId: i + 1, name: `store-${i + 1}`, address: at }));
  const regions = regionsOf(layout, stores.length);
  const name = `store-${servers.indexOf(address) + 1}`;
  return {
    ...common,
    kind: "fixed",
    folder: name,
    name,
    address,
    layout,
    // Empty nodes that are a majority would serve an empty cluster beside the real one, so each needs `initNode`.
    fakePd: { clusterId, stores, regions, initialState: stores.length > 1 ? "existing" : "new" },
    security: own === undefined ? { kind: "closed" } : securityOf(settings, servers),
    client: { clusterId, stores: layout.initialServerList, ...readsOf(settings), ...timeoutOf(settings) },
  };
}

/** The client's options for `onlyLeaderRead`. */
function readsOf({ onlyLeaderRead = true }: Settings): ConnectOptions {
  return onlyLeaderRead ? {} : { readFrom: "any" };
}

/** The client counts time, not attempts: two quick retries would be over long before an election is. */
function timeoutOf({ failoverRetries }: Settings): ConnectOptions {
  return failoverRetries === undefined ? {} : { timeoutMs: (failoverRetries + 1) * ATTEMPT_MS };
}

/** The port of a well-formed address, else NaN. */
const portOf = (address: string): number => Number(ADDRESS.exec(address)?.[1]);

function ownAddress(settings: Settings): string | undefined {
  const { "storeEngineOptions.serverAddress.ip": ip, "storeEngineOptions.serverAddress.port": port } = settings;
  if (port === undefined) return ip === undefined ? undefined : refuse("serverAddress has an ip but no port");
  const host = (ip ?? "127.0.0.1").toLowerCase();
  const address = joinAddress(host, port);
  return ADDRESS.test(address) ? address : refuse(`serverAddress.ip "${host}" is no host name or IP address`);
}

function addressesOf(option: string, list: string): string[] {
  const servers = list.split(",").map((one) => one.trim().toLowerCase());
  for (const [i, server] of servers.entries()) {
    if (!(portOf(server) >= 1 && portOf(server) <= 65_535))
      refuse(`${option}: "${server}" is not host:port with a port in 1..65535`);
    if (servers.indexOf(server) !== i) refuse(`${option} has ${server} twice`);
  }
  return servers;
}

function serversOf(list: string | undefined, own: string | undefined): string[] {
  if (list === undefined) return [own ?? NO_PORT];
  const servers = addressesOf("initialServerList", list);
  if (servers.length > MAX_NODES) refuse(`initialServerList has ${servers.length} nodes, ${MAX_NODES} are allowed`);
  if (own === undefined) refuse("initialServerList needs a serverAddress, which says which of the nodes this is");
  if (!servers.includes(own)) refuse(`serverAddress ${own} is not in initialServerList (${servers.join(", ")})`);
  return servers.sort();
}

function sortedKeys(keys: readonly string[]): string[] {
  if (keys.length > MAX_SPLIT_KEYS) refuse(`splitKeys has ${keys.length} keys, ${MAX_SPLIT_KEYS} are allowed`);
  for (const [i, key] of keys.entries()) {
    if (key === "" || !key.isWellFormed() || Buffer.byteLength(key) > MAX_KEY_BYTES)
      refuse(`splitKeys[${i}] is no key: it must be text of 1 to ${MAX_KEY_BYTES} bytes`);
    if (keys.indexOf(key) !== i) refuse(`splitKeys has "${key}" twice`);
  }
  return keys.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
}

/**
 * Region ids start at 2, as under PD. Every node computes the same ids without asking the others, and they are stored
 * with the data, so the formula must never change. With at most 9 nodes and 100 regions, peer ids are distinct and lie
 * within 1,000 of `base`.
 */
function regionsOf(layout: Layout, nodes: number): InitialRegion[] {
  // A node that was given another layout has other peer ids, so its votes and entries count for nothing here.
  const base = (crc32(Buffer.from(JSON.stringify(layout))) % 2_000_000) * 1_000;
  return ["", ...layout.splitKeys].map((start, i) => ({
    regionId: 2 + i,
    startKey: Buffer.from(start),
    endKey: Buffer.from(layout.splitKeys[i] ?? ""),
    voters: Array.from({ length: nodes }, (_, n) => ({ storeId: n + 1, peerId: base + 10 * i + n + 1 })),
  }));
}

function securityOf(settings: Settings, servers: readonly string[]): Security {
  const { "tls.caFile": caFile, "tls.clientCertFile": certFile, "tls.clientKeyFile": keyFile } = settings;
  const store = tlsFiles({ caFile, certFile: settings["tls.certFile"], keyFile: settings["tls.keyFile"] });
  if (store !== undefined) {
    const { "tls.pdCaFile": pdCaFile, "tls.clientCaFile": clientCaFile } = settings;
    if (pdCaFile !== undefined && clientCaFile === undefined)
      refuse("tls.pdCaFile needs tls.clientCaFile, a file with the CAs of both PD and the stores");
    if (certFile !== undefined && keyFile !== undefined)
      return { kind: "tls", store, pdCaFile, client: { caFile: clientCaFile ?? store.caFile, certFile, keyFile } };
    if (servers.length === 1) return { kind: "tls", store, client: undefined };
    refuse("tls.clientCertFile and tls.clientKeyFile are needed too: a store's certificate may not read or write keys");
  }
  if ((certFile ?? keyFile) !== undefined) refuse("TLS needs tls.caFile, tls.certFile and tls.keyFile too");
  const { clusterKeyFile: file, insecure = false } = settings;
  if (insecure) return file === undefined ? { kind: "insecure" } : { kind: "key", file };
  const open = servers.find((server) => !isLoopbackAddress(server));
  if (open === undefined) return { kind: "key", file };
  refuse(`without TLS anybody who reaches ${open} could read and delete all data: set tls, or insecure: true`);
}

/** What `dbPath` records about its cluster. */
export const layoutText = (plan: NodePlan): string => (plan.kind === "pd" ? PD_LAYOUT : JSON.stringify(plan.layout));

/** Throws INVALID_CONFIG unless the plan has the mode and layout that `file` has recorded as `text`. */
export function requireSameLayout(plan: NodePlan, file: string, text: string): void {
  const [recorded, wanted] = [text.trim(), layoutText(plan)];
  if (recorded === wanted) return;
  const wasFake = recorded !== PD_LAYOUT;
  const problem =
    wasFake && plan.kind === "fixed"
      ? `${recorded} (${file}), but the options say ${wanted}. ` +
        "Nodes and regions cannot change: restore the options, or start a new cluster in empty folders"
      : `fake: ${wasFake} (${file}), and cannot be opened with fake: ${!wasFake}. They are unchanged. To move the keys: ` +
        "1. start the old nodes with their old options, and stop writing; 2. start new nodes in empty folders; " +
        '3. copy the keys and sequences with the program under "Move keys between modes" in the README of @rhea/embedded';
  throw new RheaError("INVALID_CONFIG", `embed: these data were created with ${problem}`, { details: { file } });
}
