/**
 * Finds the cluster: by flag, by variable, or by a cluster.json (that of a mounted Secret, or what `npm start` leaves
 * in its data directory).
 */
import { readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import {
  RheaError,
  credentialsDirOf,
  decodeText,
  pdEndpointsOf,
  tlsFiles,
  tokenLoginOf,
  type TlsFiles,
} from "@rhea/common";
import { expandHome, readTextFile } from "@rhea/common/env-node";
import { POD_CREDENTIALS } from "@rhea/common/kubernetes";
import type { Target } from "./environment.js";
import { namedGateway, savedGateway, type GatewaySearch } from "./login/find-gateway.js";

const FILE = "cluster.json";
const DATA_DIR = ".rhea";
const START_COMMAND = "rhea (in a clone: npm start)";

export interface FoundCluster extends Omit<Target, "dial" | "timeoutMs"> {
  /** Where this comes from, for messages. */
  readonly source: string;
}

/** The inputs of cluster discovery. */
export interface ClusterSearch extends GatewaySearch {
  /** `--pd`: addresses separated by commas. */
  readonly pd?: string | undefined;
  /** `--stores`: comma-separated addresses. */
  readonly stores?: string | undefined;
  /** `--cluster-file`: the path of a cluster.json. */
  readonly clusterFile?: string | undefined;
  /** `--data-dir`: the data directory of an `npm start`. */
  readonly dataDir?: string | undefined;
  readonly clusterId?: number | undefined;
  readonly projectRoot: string;
}

const resolvePath = (from: string, path: string): string => resolve(from, expandHome(path, from));

function splitAddresses(list: string, source: string): string[] {
  const addresses = list
    .split(",")
    .map((address) => address.trim())
    .filter((address) => address !== "");
  if (addresses.length > 0) return addresses;
  throw new RheaError("INVALID_ARGUMENT", `${source}: no address given, expected host:port[,host:port]`);
}

function readClusterFile(path: string): FoundCluster | undefined {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch {
    return undefined; // the caller tries other locations
  }
  const content = parseJson(decodeText(bytes, path), path);
  refuseCopy(content, path);
  return toCluster(content, path);
}

/** In a copied data directory, cluster.json still points to the original, which must not get the copy's commands. */
function refuseCopy({ dataDir }: ClusterFile, path: string): void {
  const original = typeof dataDir === "string" ? directoryAt(dataDir) : undefined;
  if (original === undefined || original === directoryAt(dirname(realpathSync(path)))) return;
  throw new RheaError(
    "INVALID_CONFIG",
    `${path} is a copy and points to the cluster in ${String(dataDir)}: start the cluster here with ${START_COMMAND}, or pass --pd or --cluster-file`,
  );
}

function directoryAt(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  return found === undefined ? undefined : `${found.dev}:${found.ino}`;
}

/** Reads a file that was named: it must be there. */
function readNamedFile(path: string, source: string): FoundCluster {
  let text: string;
  try {
    text = readTextFile(path);
  } catch (cause) {
    const { message } = RheaError.from(cause);
    throw new RheaError("INVALID_ARGUMENT", `${source}: cannot read the cluster file: ${message}`, { cause });
  }
  return toCluster(parseJson(text, path), path);
}

type ClusterFile = Readonly<Record<string, unknown>>;

function parseJson(text: string, path: string): ClusterFile {
  try {
    return (JSON.parse(text) ?? {}) as ClusterFile;
  } catch (cause) {
    throw new RheaError("INVALID_CONFIG", `${path}: it is not JSON: start the cluster again, or pass --pd`, { cause });
  }
}

function toCluster({ pd, stores = [], clusterId, name, tls }: ClusterFile, path: string): FoundCluster {
  if (!isAddressList(pd) || pd.length === 0) {
    throw new RheaError(
      "INVALID_CONFIG",
      `${path}: "pd" is not a list of addresses: start the cluster again, or pass --pd`,
    );
  }
  return {
    pd,
    stores: isAddressList(stores) ? stores : [],
    ...(typeof clusterId === "number" ? { clusterId } : {}),
    ...(typeof name === "string" ? { name } : {}),
    ...readTls(tls, path),
    source: path,
  };
}

/** Paths are relative to the file that names them. */
function readTls(tls: unknown, path: string): { tls?: TlsFiles } {
  if (tls === undefined || tls === null) return {};
  const named = tls as Readonly<Record<string, unknown>>;
  const pathOf = (key: string): string | undefined => {
    const file = named[key];
    return typeof file === "string" ? resolvePath(dirname(path), file) : undefined;
  };
  const keys = { caFile: `"caFile"`, certFile: `"certFile"`, keyFile: `"keyFile"` };
  const files = tlsFiles({ caFile: pathOf("caFile"), certFile: pathOf("certFile"), keyFile: pathOf("keyFile") }, keys);
  if (files !== undefined) return { tls: files };
  throw new RheaError("INVALID_CONFIG", `${path}: "tls" needs "caFile", "certFile" and "keyFile"`);
}

/** TLS files from flags or environment variables. Without any, the cluster file's apply. */
function explicitTls(search: ClusterSearch): { tls?: TlsFiles } {
  const { RHEA_CA_FILE, RHEA_CERT_FILE, RHEA_KEY_FILE } = search.env;
  const from = (flag: string | undefined, variable: string | undefined): string | undefined => {
    const file = flag ?? variable;
    return file === undefined || file === "" ? undefined : resolvePath(search.cwd, file);
  };
  const files = tlsFiles(
    {
      caFile: from(search.tls?.caFile, RHEA_CA_FILE),
      certFile: from(search.tls?.certFile, RHEA_CERT_FILE),
      keyFile: from(search.tls?.keyFile, RHEA_KEY_FILE),
    },
    {
      caFile: "--ca-file (RHEA_CA_FILE)",
      certFile: "--cert-file (RHEA_CERT_FILE)",
      keyFile: "--key-file (RHEA_KEY_FILE)",
    },
  );
  return files === undefined ? {} : { tls: files };
}

function isAddressList(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((each) => typeof each === "string");
}

function ancestors(from: string): string[] {
  const parent = dirname(from);
  return parent === from ? [from] : [from, ...ancestors(parent)];
}

/** The value of an older variable, for which empty means unset. It is refused beside the variable that does its job. */
function unlessBoth({ env }: ClusterSearch, name: string, other: string): string | undefined {
  if (env[name] === undefined || env[name] === "") return undefined;
  if (env[other] === undefined) return env[name];
  throw new RheaError("INVALID_CONFIG", `both ${name} and ${other} are set: unset one`);
}

function fromCredentialsDir({ env, cwd }: ClusterSearch): FoundCluster | undefined {
  const directory = credentialsDirOf(env);
  if (directory === undefined) return undefined;
  return readNamedFile(join(resolvePath(cwd, directory), FILE), "RHEA_CREDENTIALS_DIR");
}

function fromFlags(search: ClusterSearch, hasTls: boolean): FoundCluster | undefined {
  const { pd, stores, clusterFile, dataDir, cwd } = search;
  const secret = (): FoundCluster | undefined => (hasTls ? undefined : fromCredentialsDir(search));
  if (pd !== undefined) return { ...secret(), pd: splitAddresses(pd, "--pd"), stores: [], source: "--pd" };
  if (stores !== undefined)
    return { ...secret(), pd: [], stores: splitAddresses(stores, "--stores"), source: "--stores" };
  if (clusterFile !== undefined) return readNamedFile(resolve(cwd, clusterFile), "--cluster-file");
  if (dataDir === undefined) return undefined;
  const path = resolve(cwd, dataDir, FILE);
  const found = readClusterFile(path);
  if (found !== undefined) return found;
  throw new RheaError(
    "INVALID_ARGUMENT",
    `--data-dir: there is no ${path}: start the cluster of this directory with ${START_COMMAND}, or check the path`,
  );
}

function fromVariables(search: ClusterSearch): FoundCluster | undefined {
  const file = unlessBoth(search, "RHEA_CLUSTER_FILE", "RHEA_CREDENTIALS_DIR");
  const pd = unlessBoth(search, "RHEA_PD", "RHEA_ENDPOINTS");
  const secret =
    file === undefined ? fromCredentialsDir(search) : readNamedFile(resolvePath(search.cwd, file), "RHEA_CLUSTER_FILE");
  const endpoints = pdEndpointsOf(search.env);
  if (endpoints !== undefined)
    return {
      ...(secret ?? readClusterFile(join(POD_CREDENTIALS, FILE))),
      pd: endpoints,
      stores: [],
      source: "RHEA_ENDPOINTS",
    };
  if (pd === undefined || file !== undefined) return secret;
  const { RHEA_CLUSTER_ID: id = "" } = search.env;
  const clusterId = id === "" ? secret?.clusterId : Number(id);
  return { ...secret, pd: splitAddresses(pd, "RHEA_PD"), stores: [], clusterId, source: "RHEA_PD" };
}

/** A flag that names the cluster's own servers wins over the variables of a login. */
function fromGatewayFlags(search: ClusterSearch): FoundCluster | undefined {
  const { pd, stores, clusterFile, dataDir, gatewayUrl, tokenFile, user } = search;
  if ((pd ?? stores ?? clusterFile ?? dataDir) === undefined) return through(namedGateway(search));
  if ((gatewayUrl ?? tokenFile ?? user) === undefined) return undefined;
  const others = "--pd, --stores, --cluster-file or --data-dir";
  throw new RheaError("INVALID_ARGUMENT", `--gateway-url, --token-file and --user cannot be used with ${others}`);
}

function through(gateway: Target["gateway"]): FoundCluster | undefined {
  return gateway && { pd: [], stores: [], gateway, source: gateway.url };
}

function fromDirectories(search: ClusterSearch, hasTls: boolean): FoundCluster {
  const { cwd, projectRoot } = search;
  const dataDirs = [...ancestors(cwd), projectRoot].map((directory) => join(directory, DATA_DIR));
  for (const directory of [...dataDirs, POD_CREDENTIALS]) {
    const found = readClusterFile(join(directory, FILE));
    if (found !== undefined) return found;
  }
  const saved = hasTls ? undefined : through(savedGateway(search));
  if (saved !== undefined) return saved;
  throw new RheaError(
    "INVALID_ARGUMENT",
    `no cluster found: there is no ${DATA_DIR}/${FILE} in this folder or above; start a cluster with ${START_COMMAND}, set RHEA_CREDENTIALS_DIR or RHEA_PD=host:port, or pass --pd host:port or --cluster-file PATH`,
  );
}

/**
 * Order: a gateway that is named; `--pd`; `--stores`; `--cluster-file`; `--data-dir`; RHEA_ENDPOINTS;
 * RHEA_CLUSTER_FILE; RHEA_PD (with RHEA_CLUSTER_ID); RHEA_CREDENTIALS_DIR; `.rhea/cluster.json` in the working
 * directory, its parents and the project; a Secret at /var/run/rhea; the saved login. A source of addresses alone takes
 * the rest from RHEA_CREDENTIALS_DIR. A given `--cluster-id` wins over any source; so do TLS files by flag or variable
 * over the cluster file's. Throws INVALID_ARGUMENT when nothing is found, INVALID_CONFIG for a broken file or a wrong
 * variable.
 */
export function findCluster(search: ClusterSearch): FoundCluster {
  const named = fromGatewayFlags(search);
  const explicit = named === undefined ? explicitTls(search) : {};
  const hasTls = explicit.tls !== undefined;
  const chosen = named ?? fromFlags(search, hasTls);
  const found = chosen ?? fromVariables(search) ?? fromDirectories(search, hasTls);
  if ((chosen ?? found.gateway) === undefined && tokenLoginOf(search.env).user !== undefined)
    throw new RheaError(
      "INVALID_CONFIG",
      `RHEA_USER needs a login, and ${found.source} has none: unset it, or set RHEA_TOKEN_FILE`,
    );
  return { ...found, clusterId: search.clusterId ?? found.clusterId, ...explicit };
}
