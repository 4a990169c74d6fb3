/**
 * Fallback store addresses for route lookups while PD is down: the stores' Kubernetes Service, and addresses cached by
 * an earlier client.
 */
import { PORTS, serviceName } from "@rhea/common/kubernetes";
import type { StoreCache } from "../environment.js";
import type { KnownCluster } from "../known-cluster.js";
import { isAddress } from "../options.js";

/** One reachable store is enough: it lists the others. */
const MAX_CACHED = 64;
/** PD's Service or one of its pods, as the operator names them. */
const PD_ON_KUBERNETES = new RegExp(
  String.raw`^(?:[^.]+\.)?${serviceName({ name: "([^.]+)" }, "pd")}\.([^.]+\.svc(?:\.[^:]+)?):${PORTS.pd}$`,
);
const ITS_STORES = `${serviceName({ name: "$1" }, "store")}.$2:${PORTS.store}`;

/** Addresses to try, and the cluster that must answer there; 0: the client's, or any. */
export interface StoreHint {
  readonly clusterId: number;
  readonly addresses: readonly string[];
}

const NO_HINT: StoreHint = { clusterId: 0, addresses: [] };

/** The stores' Service that belongs to a PD on Kubernetes. It has no address for any other PD. */
export function serviceHint(pd: readonly string[]): StoreHint {
  const there = pd.filter((address) => PD_ON_KUBERNETES.test(address));
  return { clusterId: 0, addresses: there.map((address) => address.replace(PD_ON_KUBERNETES, ITS_STORES)) };
}

/**
 * Persists store addresses for the next client. Routes are not persisted: they contain user keys, and one lookup
 * restores them.
 */
export class CachedStores {
  readonly #cache: StoreCache | undefined;
  readonly #cluster: KnownCluster;

  constructor(cache: StoreCache | undefined, cluster: KnownCluster) {
    this.#cache = cache;
    this.#cluster = cluster;
  }

  /** The cached addresses, unless they are corrupt or belong to another cluster. */
  hint(): StoreHint {
    const cached = parse(this.#cache?.read() ?? "");
    return [0, cached.clusterId].includes(this.#cluster.clusterId) ? cached : NO_HINT;
  }

  /** Saves these addresses ahead of the cached ones. Writes only if that adds any. */
  save(known: Iterable<string>): void {
    const { clusterId } = this.#cluster;
    if (this.#cache === undefined || clusterId === 0) return;
    const earlier = this.hint().addresses;
    const stores = [...new Set([...known, ...earlier])].filter(isAddress).slice(0, MAX_CACHED);
    if (stores.some((address) => !earlier.includes(address))) this.#cache.write(JSON.stringify({ clusterId, stores }));
  }
}

function parse(text: string): StoreHint {
  try {
    const { clusterId, stores } = JSON.parse(text) as { clusterId: number; stores: unknown[] };
    if (!Number.isSafeInteger(clusterId) || clusterId < 1) return NO_HINT;
    return { clusterId, addresses: stores.filter(isAddress).slice(0, MAX_CACHED) };
  } catch {
    return NO_HINT; // the next lookup that succeeds writes it again
  }
}
