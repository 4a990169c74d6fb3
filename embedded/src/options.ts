/** The options of an embedded node. They have the names of RheaKV's, in a YAML file and in code alike. */
import type { ConnectOptions, Key, RheaClient } from "@rhea/client";
import { STORE_CONFIG, handlerNameProblem, type Invocation, type MissedRange } from "@rhea/store";
import { RheaError, checkConfig, loadConfig, type ConfigOf, type Logger, type LogLevel } from "@rhea/common";
import type { LevelLogger } from "@rhea/common/env-node";

/**
 * Where a node keeps its data, and where it listens. Relative paths start at the working directory, and `~/` at the
 * home directory.
 */
export interface StoreOptions {
  /**
   * Default "RocksDB", which is LevelDB here. "Memory" keeps all data in memory, and a journal on disk. It cannot be
   * changed later.
   */
  readonly storageType?: "RocksDB" | "Memory";
  readonly rocksDBOptions: {
    /**
     * The folder for the data, with either storage type. Each node has a folder of its own in it, so nodes may share
     * one.
     */
    readonly dbPath: string;
    /** Every write is on disk before it is acknowledged; that cannot be turned off. */
    readonly sync?: true;
  };
  /** The folder for the raft log; default: `dbPath`. */
  readonly raftDataPath?: string;
  /**
   * The node's one port, for clients and other nodes. `ip` defaults to 127.0.0.1. Absent: a single node that opens no
   * port, and has no PD.
   */
  readonly serverAddress?: { readonly ip?: string; readonly port: number };
  readonly commonNodeOptions?: {
    /**
     * How long a leader may be silent before the others elect a new one; 300 to 60,000, default 600. Set it above the
     * longest time that the application blocks its event loop, and the same on all nodes.
     */
    readonly electionTimeoutMs?: number;
  };
}

/** A node's own client, as its handlers get it. */
export interface NodeClient extends RheaClient {
  /**
   * Whether this node has a working replica of the key's region, and therefore gets its invocations. If that ends
   * before `close`, `onInvocationsMissed` runs. It does no I/O.
   *
   * @throws RheaError INVALID_ARGUMENT if `key` is no key.
   */
  hasReplica(key: Key): boolean;
}

/** Runs on a node for a call of `invoke`. `kv` is that node's client. A returned promise is awaited, for up to 10 s. */
export type Handler = (invocation: Invocation, kv: NodeClient) => unknown;

/** Whether a placement driver (PD) manages the node. A data folder keeps the mode that it was created with. */
export interface PlacementDriverOptions {
  /** Default true: there is no PD, and the options fix the nodes and regions. False needs `initialPdServerList`. */
  readonly fake?: boolean;
  /** `host:port` of PD's members, separated by commas. */
  readonly initialPdServerList?: string;
  /** Accepted for RheaKV's files. It selects nothing, because a PD has only one raft group. */
  readonly pdGroupId?: string;
}

/** PEM files for mutual TLS. They are read again when they change. docs/operating/security.md describes the roles. */
export interface TlsOptions {
  readonly caFile: string;
  /**
   * For the node's host, with the URI `rhea://<clusterId>/store/<name>`. Without PD, the name is `store-<N>`, where N
   * is the place of the node's address in the sorted server list, from 1.
   */
  readonly certFile: string;
  readonly keyFile: string;
  /**
   * With the URI `rhea://<clusterId>/admin/<any name>`: the client shows it to the other nodes. A single node
   * without PD needs none.
   */
  readonly clientCertFile?: string;
  readonly clientKeyFile?: string;
  /** For a guest of a shared PD: the CAs with which the store verifies PD. Default: `caFile`. */
  readonly pdCaFile?: string;
  /** Needed with `pdCaFile`: the CAs of both files, with which the client verifies PD and the stores. */
  readonly clientCaFile?: string;
}

/**
 * What `embed` starts. Without PD, `clusterId`, `clusterName`, `initialServerList` and `splitKeys` are the same on all
 * nodes, and never change.
 */
export interface EmbedOptions {
  /** Default: 1 without PD, and otherwise the cluster that PD belongs to. */
  readonly clusterId?: number;
  /** Default "rhea". Under PD it only labels the log. */
  readonly clusterName?: string;
  /** Default: no PD. */
  readonly placementDriverOptions?: PlacementDriverOptions;
  readonly storeEngineOptions: StoreOptions;
  /**
   * Under PD: the name of the store and its folder, unique in the cluster. Needed with `tls`. Default: a generated
   * name, which is kept in the folder `port-<port>`.
   */
  readonly name?: string;
  /** Under PD: `host:port` at which others reach this node. Default: `serverAddress`. */
  readonly advertiseAddress?: string;
  /** Under PD: the node's location, such as `{ zone: "a" }`, by which PD spreads replicas. */
  readonly labels?: Readonly<Record<string, string>>;
  /**
   * Under PD: the id of a store whose disk is lost. PD re-creates its replicas at once, and this node may take over its
   * name and address. It applies only to a start with empty folders.
   */
  readonly replacesStore?: number;
  /**
   * `host:port` of nodes, separated by commas, in any order. Without PD: all nodes, this one too; 9 at most; by default
   * this node alone. Under PD it is optional, and names more nodes to ask for routes while PD is down.
   */
  readonly initialServerList?: string;
  /** Without PD: the keys at which the keyspace is divided into regions; 99 at most. Default: one region. */
  readonly splitKeys?: readonly string[];
  /** Modules for `execute`: files, or folders of .mjs and .js files. Give all nodes the same. Default: none. */
  readonly procedures?: readonly string[];
  /**
   * What `invoke` can run on this node, by name. Handlers run one at a time, in the order of each region's log. Cannot
   * be set in a YAML file.
   */
  readonly handlers?: Readonly<Record<string, Handler>>;
  /**
   * Runs in place of the invocations for a range of keys that this node misses: it has caught up from a snapshot, its
   * handlers fell too far behind, or its replica or store has stopped (see `hasReplica`). Cannot be set in a YAML file.
   */
  readonly onInvocationsMissed?: (range: MissedRange, kv: NodeClient) => unknown;
  /** True: this node leads a region only while no other can. It still keeps replicas and votes. Default false. */
  readonly avoidLeaders?: boolean;
  /** Bounds the changes that are kept for watches, on this node. Default: for 1 hour, and 256 MiB. */
  readonly changelog?: { readonly keepMs?: number; readonly maxBytes?: number };
  /** Default true. False: any replica may serve a read, which is linearizable anyway. */
  readonly onlyLeaderRead?: boolean;
  /** Sets a call's timeout to 5 s plus 5 s per retry. Default: 10 s in total. */
  readonly failoverRetries?: number;
  /** Needed off loopback, unless `insecure` is set. */
  readonly tls?: TlsOptions;
  /**
   * Without TLS, nodes know each other by this file of at least 16 random bytes. Under PD, it must be PD's key.
   * Default without PD: one that is made for the user who runs the process.
   */
  readonly clusterKeyFile?: string;
  /** Allows plain text on any address: whoever reaches the port has full access. Default false. */
  readonly insecure?: boolean;
  /** The least level that is logged; default "warn", or the level of a `logger` that has one. */
  readonly logLevel?: LogLevel;
  /**
   * Receives the log instead of standard error: `console`, or a logger of winston or pino. Cannot be set in a YAML
   * file.
   */
  readonly logger?: Logger | LevelLogger;
  /**
   * More options for the client; they override `onlyLeaderRead` and `failoverRetries`. Cannot be set in a YAML file.
   */
  readonly client?: Omit<ConnectOptions, "pd" | "stores" | "clusterId">;
  /**
   * Called once if the store stops by itself after its start, for example on a failed disk. The error is logged either
   * way. Cannot be set in a YAML file.
   */
  readonly onFatal?: (error: RheaError) => void;
}

/** Options hold only what was given. */
const withoutDefault = <T extends { default: unknown }>({ default: _, ...rest }: T): Omit<T, "default"> => rest;

/** No key has a default here, so that options which were read from a file are what the file says. */
const SETTINGS = {
  clusterId: { type: "integer", min: 1, doc: "the cluster's id" },
  clusterName: { type: "string", format: "name", doc: "the cluster's name" },
  "placementDriverOptions.fake": { type: "boolean", doc: "whether the node runs without PD" },
  "placementDriverOptions.initialPdServerList": {
    type: "string",
    doc: "host:port of PD's members, separated by commas",
  },
  "placementDriverOptions.pdGroupId": { type: "string", doc: "RheaKV's name for PD's raft group" },
  name: { type: "string", format: "name", doc: "the store's name, unique in its cluster" },
  advertiseAddress: STORE_CONFIG.advertiseAddress,
  labels: withoutDefault(STORE_CONFIG.labels),
  replacesStore: { type: "integer", min: 1, doc: "the id of a store whose disk is lost" },
  "storeEngineOptions.storageType": { type: "string", values: ["RocksDB", "Memory"], doc: "the key-value engine" },
  "storeEngineOptions.rocksDBOptions.dbPath": { type: "string", isPath: true, doc: "the folder for the data" },
  "storeEngineOptions.rocksDBOptions.sync": {
    type: "boolean",
    only: true,
    doc: "raft trims its log once the engine has the data, so without sync a power cut would lose acknowledged writes; writes share their syncs",
  },
  "storeEngineOptions.raftDataPath": { type: "string", isPath: true, doc: "the folder for the raft log" },
  "storeEngineOptions.serverAddress.ip": { type: "string", doc: "the host to listen on" },
  "storeEngineOptions.serverAddress.port": { type: "integer", min: 0, max: 65_535, doc: "the port to listen on" },
  "storeEngineOptions.commonNodeOptions.electionTimeoutMs": {
    type: "integer",
    min: 300,
    max: 60_000,
    doc: "how long a leader may be silent",
  },
  avoidLeaders: { type: "boolean", doc: "whether the node leads only while no other can" },
  initialServerList: { type: "string", doc: "host:port of all nodes, separated by commas" },
  splitKeys: { type: "strings", doc: "the keys at which regions begin" },
  procedures: { type: "strings", isPath: true, doc: "files or folders with modules of procedures" },
  "changelog.keepMs": withoutDefault(STORE_CONFIG["changelog.keepMs"]),
  "changelog.maxBytes": withoutDefault(STORE_CONFIG["changelog.maxBytes"]),
  onlyLeaderRead: { type: "boolean", doc: "whether only leaders serve reads" },
  failoverRetries: { type: "integer", min: 0, max: 1_000, doc: "each gives a call 5 s more" },
  "tls.caFile": { type: "string", isPath: true, doc: "PEM file of the CAs" },
  "tls.certFile": { type: "string", isPath: true, doc: "PEM file of the store's certificate" },
  "tls.keyFile": { type: "string", isPath: true, doc: "PEM file of the store's private key" },
  "tls.clientCertFile": { type: "string", isPath: true, doc: "PEM file of the client's certificate" },
  "tls.clientKeyFile": { type: "string", isPath: true, doc: "PEM file of the client's private key" },
  "tls.pdCaFile": STORE_CONFIG["tls.pdCaFile"],
  "tls.clientCaFile": { type: "string", isPath: true, doc: "PEM file of the CAs of both PD and the stores" },
  clusterKeyFile: { type: "string", isPath: true, doc: "file of at least 16 random bytes, the same for all nodes" },
  insecure: { type: "boolean", doc: "whether plain text is allowed on any address" },
  logLevel: { type: "string", values: ["error", "warn", "info", "debug"], doc: "minimum log level" },
} as const;

/** The options that a file can have, by dotted name, with their types checked. */
export type Settings = ConfigOf<typeof SETTINGS>;

/** Throws INVALID_CONFIG for unknown keys and wrong types, because JavaScript callers have no type checks. */
export function settingsOf(options: EmbedOptions, expandPath?: (path: string) => string): Settings {
  const settings = checkConfig(SETTINGS, options, {
    source: "embed",
    others: ["logger", "client", "onFatal", "handlers", "onInvocationsMissed"],
    expandPath,
  });
  const problem = problemOf(options, settings) ?? handlersProblem(options);
  if (problem !== undefined) throw new RheaError("INVALID_CONFIG", `embed: ${problem}`);
  return settings;
}

/** Options of `connect` that follow from the node's own. */
const DERIVED = ["pd", "clusterId", "tls", "dial", "cacheDir"];

function problemOf({ tls, client, onFatal }: EmbedOptions, settings: Settings): string | undefined {
  // A `tls` whose paths came from unset environment variables must not fall back to plain text.
  if (tls !== undefined && settings["tls.caFile"] === undefined) return "tls has no caFile: give it, or leave tls out";
  if (client && (typeof client !== "object" || Array.isArray(client)))
    return "client must be an object, such as { timeoutMs: 5000 }";
  if ((client as ConnectOptions | undefined)?.stores !== undefined)
    return "client.stores would be ignored: name the nodes in initialServerList";
  const derived = Object.entries(client ?? {}).find(([name, value]) => DERIVED.includes(name) && value !== undefined);
  if (derived !== undefined && settings["placementDriverOptions.fake"] === false)
    return `client.${derived[0]} would be ignored: the client reaches the cluster as its node does`;
  // The client reports a misspelled timeout only if `timeoutMs` is absent, and `failoverRetries` would supply one.
  const timeout = Object.keys(client ?? {}).find((name) => /^timeout/i.test(name) && name !== "timeoutMs");
  if (timeout !== undefined && client?.timeoutMs === undefined && settings.failoverRetries !== undefined)
    return `client.${timeout} is not supported: use timeoutMs, in milliseconds`;
  return onFatal === undefined || typeof onFatal === "function" ? undefined : "onFatal is no function";
}

/** Of any realm. The entries of a Map and the methods of a class are not own properties, and would be ignored. */
function isPlainObject(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function handlersProblem({ handlers = {}, onInvocationsMissed }: EmbedOptions): string | undefined {
  if (onInvocationsMissed !== undefined && typeof onInvocationsMissed !== "function")
    return "onInvocationsMissed is no function";
  if (!isPlainObject(handlers)) return "handlers must be a plain object of functions, such as { refresh({ key }) {} }";
  for (const [name, handler] of Object.entries(handlers)) {
    const problem = typeof handler === "function" ? handlerNameProblem(name) : "it is no function";
    if (problem !== undefined) return `handlers: ${JSON.stringify(name)}: ${problem}`;
  }
  return undefined;
}

/** Reads the text of a YAML file. Throws INVALID_CONFIG with the file's name, line and column. */
export function parseOptions(
  name: string,
  text: string | Uint8Array,
  expandPath?: (path: string) => string,
): EmbedOptions {
  const options: Record<string, unknown> = {};
  const settings = loadConfig(SETTINGS, { file: { name, text }, argv: [], env: {}, expandPath });
  for (const [dotted, value] of Object.entries(settings)) {
    if (value === undefined) continue;
    const path = dotted.split(".");
    const key = path.pop() ?? "";
    path.reduce((group, step) => (group[step] ??= {}) as Record<string, unknown>, options)[key] = value;
  }
  // `embed` checks for missing options, because the caller may still add them.
  return options as unknown as EmbedOptions;
}
