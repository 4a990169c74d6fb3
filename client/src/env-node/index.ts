/** The client in Node: real clock, timers, randomness and gRPC. */
import { RheaError, type GatewayOptions, type TlsFiles } from "@rhea/common";
import { keepAliveScheduler, nodeClock, nodeRng, onCollected, requireNode } from "@rhea/common/env-node";
import { gatewayAddress, gatewayNet, grpcNet } from "@rhea/rpc";
import { createAdmin, createClient, type RheaClient } from "../client.js";
import type { Admin } from "../admin/admin.js";
import { checkConnect } from "../arguments/connect.js";
import type { ClientEnvironment } from "../environment.js";
import type { ConnectOptions } from "../options.js";
import { gatewayInVariables, withCredentialsDir } from "./credentials-dir.js";
import { fileCache } from "./file-cache.js";

const warn = ({ message, code }: RheaError): void => process.emitWarning(message, { type: "RheaWarning", code });

/** How a client in Node connects. */
export interface Connection {
  /**
   * A folder with a mounted Secret of a user, from which `pd`, `stores`, `clusterId` and `tls` default.
   * `false` uses none. Default: RHEA_CREDENTIALS_DIR, or else `/var/run/rhea`, if it has such a Secret and the options
   * give no address. RHEA_ENDPOINTS replaces the folder's addresses, but not `pd` or `stores`.
   */
  readonly credentialsDir?: string | false | undefined;
  /**
   * Mutual TLS: the cluster's CA, your certificate and key. The files are read again when they change. Absent: plain
   * text.
   */
  readonly tls?: TlsFiles | undefined;
  /**
   * For tunnels: maps a cluster address to the address to connect to. Certificate checks and messages still use the
   * cluster address. Called before each connection; default: no mapping.
   */
  readonly dial?: ((address: string) => string) | undefined;
  /**
   * A folder in which `connect` keeps the addresses of the stores, so that a later client with the same options works
   * while PD is down. It is made if it is missing. Absent or empty: nothing is kept.
   */
  readonly cacheDir?: string | undefined;
  /**
   * Connects through the cluster's gateway, in place of `pd`, `stores` and `tls`. Default, if RHEA_TOKEN_FILE is set
   * and the options choose no cluster: that token, RHEA_USER, and the first URL in RHEA_ENDPOINTS.
   */
  readonly gateway?: GatewayOptions | undefined;
}

/** The variables describe the default network, so they do not apply to another, such as an embedded node's. */
const variablesFor = ({ net }: Partial<ClientEnvironment>): NodeJS.ProcessEnv => (net === undefined ? process.env : {});

/** Fills in the addresses and credentials that the options leave out. */
function completed<T extends ConnectOptions & Connection>(given: T, environment: Partial<ClientEnvironment>): T {
  const { pd = [], stores = [], tls, dial, credentialsDir } = given;
  const gateway = given.gateway ?? gatewayInVariables(given, variablesFor(environment));
  if (gateway === undefined) return withCredentialsDir(given, variablesFor(environment));
  if ([...pd, ...stores].length > 0 || (tls ?? dial ?? environment.net) !== undefined || Boolean(credentialsDir))
    throw new RheaError("INVALID_ARGUMENT", "option gateway replaces pd, stores, tls, dial, credentialsDir and net");
  const addresses = [gatewayAddress(gateway)];
  return { ...given, gateway, pd: addresses, stores: addresses, cacheDir: "" };
}

function nodeEnvironment(
  { tls, dial, gateway }: Connection,
  environment: Partial<ClientEnvironment>,
): ClientEnvironment {
  requireNode();
  if (environment.net !== undefined && (tls !== undefined || dial !== undefined)) {
    throw new RheaError(
      "INVALID_ARGUMENT",
      "options tls and dial apply only to the default network, but another was given",
    );
  }
  const net = environment.net ?? (gateway === undefined ? grpcNet({ tls, dial }) : gatewayNet(gateway));
  const mayBeUser = net.isPlainText !== true;
  const defaults = { clock: nodeClock, scheduler: keepAliveScheduler, rng: nodeRng, warn, onCollected, mayBeUser };
  return { ...defaults, ...environment, net };
}

/**
 * Connects to a cluster: resolves once it answers a first route lookup.
 *
 * @throws RheaError INVALID_ARGUMENT for wrong options, INVALID_CONFIG for TLS files that are invalid,
 *   CLUSTER_MISMATCH, DEADLINE_EXCEEDED with the cause when nobody answers within `timeoutMs`.
 */
export async function connect(
  given: ConnectOptions & Connection = {},
  environment: Partial<ClientEnvironment> = {},
): Promise<RheaClient> {
  checkConnect("connect", given, environment);
  const options = completed(given, environment);
  const { cacheDir = "" } = options;
  const storeCache = cacheDir === "" ? undefined : fileCache(cacheDir, options);
  const client = createClient(options, nodeEnvironment(options, { storeCache, ...environment }));
  try {
    await client.ready();
  } catch (error) {
    await client.close();
    throw error;
  }
  return client;
}

/**
 * Creates only the admin API, without connecting to stores. Throws INVALID_ARGUMENT for wrong options, INVALID_CONFIG
 * for invalid TLS files.
 */
export function connectAdmin(
  options: Pick<ConnectOptions, "clusterId" | "timeoutMs"> & Connection & { readonly pd: readonly string[] },
  environment: Partial<ClientEnvironment> = {},
): Admin {
  checkConnect("connectAdmin", options, environment);
  const resolved = completed(options, environment);
  return createAdmin(resolved, nodeEnvironment(resolved, environment));
}
