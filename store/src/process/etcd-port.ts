/** Opens a store's ports for etcd clients at startup, and drains them at shutdown. */
import { RheaError, splitAddress, withPort, type Scheduler, type TimerHandle } from "@rhea/common";
import { parseKeyspaceRoutes, type Authenticator, type KeyspaceRoutes, type Keyspaces } from "@rhea/etcd";
import type { StoreConfig } from "./config.js";

/** Listens; throws UNAVAILABLE where the address is taken. */
export type OpenEtcdPort = (
  address: string,
  authenticator: Authenticator,
  routes: KeyspaceRoutes,
) => Promise<{ readonly address: string; drainConnections?(): void; close(graceMs: number): Promise<void> }>;

export interface ServedEtcd {
  /** Empty without a port. */
  readonly url: string;
  /** Asks clients to reconnect while this store is slow for a cause that forwarding their calls does not avoid. */
  readonly onSlowCause: (cause: string) => void;
  /** `isOrderly` lets calls finish, including those that other stores have forwarded. */
  close(isOrderly: boolean): Promise<void>;
}

interface Dependencies {
  readonly keyspaces: Keyspaces;
  readonly scheduler: Scheduler;
  readonly open: OpenEtcdPort | undefined;
}

/** The request timeout: a write to a throttled keyspace can take seconds. */
const GRACE_MS = 7_000;
/** A load balancer may send a client here again. The interval grows for the sake of those with no other endpoint. */
const REDIRECT = { firstMs: 1_000, factor: 1.5, maxMs: 600_000 } as const;

/** `advertised` is the store's address for native clients. Its host also goes into the etcd URLs. */
export async function serveEtcd(
  config: StoreConfig,
  advertised: string,
  dependencies: Dependencies,
): Promise<ServedEtcd> {
  const { keyspaces, scheduler, open } = dependencies;
  const wanted = config["etcd.address"];
  if (wanted !== undefined && open === undefined)
    throw new RheaError("INVALID_CONFIG", "etcd.address is served by rhea-store alone");
  const routes = routesOf(config);
  const port = wanted === undefined ? undefined : await open?.(wanted, keyspaces, routes);
  let redirectTimer: TimerHandle | undefined;
  const redirect = (delayMs: number): void => {
    port?.drainConnections?.();
    redirectTimer = scheduler.setTimer(delayMs, () => redirect(Math.min(REDIRECT.factor * delayMs, REDIRECT.maxMs)));
  };
  const onSlowCause = (cause: string): void => {
    redirectTimer?.cancel();
    if (cause === "cpu" || cause === "network") redirect(REDIRECT.firstMs);
  };
  const close = async (isOrderly: boolean): Promise<void> => {
    // First the port: a client whose stream ends must not open the next one here.
    const closed = port?.close(isOrderly ? GRACE_MS : 0);
    const left = keyspaces.drain();
    if (isOrderly && left !== undefined) {
      await new Promise<void>((resolve) => {
        const timer = scheduler.setTimer(GRACE_MS, resolve);
        void left.then(resolve).finally(() => timer.cancel());
      });
    }
    await closed;
    redirectTimer?.cancel();
  };
  if (port === undefined) return { url: "", onSlowCause, close };
  const scheme = config["tls.certFile"] === undefined ? "http" : "https";
  const urlOf = (number: number): string => `${scheme}://${withPort(advertised, number)}`;
  keyspaces.routes = routes;
  for (const [keyspace, number] of routes.ports) keyspaces.portUrls.set(keyspace, urlOf(number));
  return { url: urlOf(splitAddress(port.address).port), onSlowCause, close };
}

function routesOf(config: StoreConfig): KeyspaceRoutes {
  const { "etcd.keyspacePorts": ports, "etcd.serverNames": names, "etcd.keyspaceDomain": domain } = config;
  const usesSni = names.length > 0 || domain !== undefined;
  if ((usesSni || ports.length > 0) && config["etcd.address"] === undefined)
    throw new RheaError(
      "INVALID_CONFIG",
      "etcd.keyspacePorts, etcd.serverNames and etcd.keyspaceDomain need etcd.address",
    );
  if (usesSni && config["tls.certFile"] === undefined)
    throw new RheaError(
      "INVALID_CONFIG",
      "etcd.serverNames and etcd.keyspaceDomain need TLS: without it, use etcd.keyspacePorts",
    );
  return parseKeyspaceRoutes(ports, names, domain);
}
