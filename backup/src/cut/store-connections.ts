/** The connections to a cluster's stores. PD lists the stores, and its last list serves while it is down. */
import type { Admin } from "@rhea/client";
import { RheaError, type Net, type RpcChannel } from "@rhea/common";
import { BackupMethods, STANDBY_GATE } from "@rhea/proto";

const REFRESH_TIMEOUT_MS = 1_000;

export type StoreDirectory = Pick<Admin, "stores" | "clusterInfo">;

export interface StoreConnection {
  readonly id: { readonly clusterId: number; readonly storeId: number };
  readonly control: RpcChannel;
  /** A separate connection for row blocks, so that they never delay the request that resumes a store's writes. */
  readonly data: RpcChannel;
}

export class StoreConnections {
  /** 0 until PD has answered. */
  clusterId = 0;
  /** Whether PD reported a restore at the last refresh. */
  isRestoring = false;
  /** Whether PD's gate was last seen closed for a change of roles, which needs a last cut. */
  hasStandbyGate = false;
  restoredFrom = "";
  bootstrappedAtMs = 0;
  readonly #admin: StoreDirectory;
  readonly #net: Net;
  #connections = new Map<string, StoreConnection>();

  constructor(admin: StoreDirectory, net: Net) {
    this.#admin = admin;
    this.#net = net;
  }

  /**
   * Once the stores are known, a failure keeps the last list, unless the call was cancelled, denied or reached another
   * cluster.
   */
  async refresh(signal: AbortSignal | undefined): Promise<void> {
    this.isRestoring = false;
    const isKnown = this.#connections.size > 0;
    const options = isKnown ? { signal, timeoutMs: REFRESH_TIMEOUT_MS } : { signal };
    try {
      const [info, stores] = await Promise.all([this.#admin.clusterInfo(options), this.#admin.stores(options)]);
      this.clusterId = info.clusterId;
      this.restoredFrom = info.restoredFrom;
      this.bootstrappedAtMs = info.bootstrappedAt;
      this.hasStandbyGate = info.restore?.backup === STANDBY_GATE;
      this.isRestoring = info.restore !== null && !this.hasStandbyGate;
      this.#connect(stores.flatMap(({ store }) => (store === null || store.diskLost ? [] : [store])));
    } catch (cause) {
      const error = RheaError.from(cause);
      if (!isKnown || ["CANCELLED", "PERMISSION_DENIED", "CLUSTER_MISMATCH"].includes(error.code)) throw error;
    }
  }

  /** Returns the stores that answer in time. Throws if a store refuses the caller. */
  async probe(timeoutMs: number): Promise<{ reachable: StoreConnection[]; failures: string[] }> {
    const reachable: StoreConnection[] = [];
    const failures: string[] = [];
    const probes = [...this.#connections.values()].map(async (connection) => {
      const store = `store ${connection.id.storeId} at ${connection.control.address}`;
      try {
        await connection.control.unary(BackupMethods.Probe, connection.id, { timeoutMs });
        reachable.push(connection);
      } catch (cause) {
        const error = RheaError.from(cause);
        if (error.code === "PERMISSION_DENIED") throw error;
        failures.push(`${store}: ${error.message}`);
      }
    });
    await Promise.all(probes);
    return { reachable, failures };
  }

  close(): void {
    this.#connect([]);
  }

  #connect(stores: readonly { readonly storeId: number; readonly address: string }[]): void {
    const { clusterId } = this;
    const former = this.#connections;
    this.#connections = new Map();
    for (const { storeId, address } of stores) {
      const key = `${clusterId}/${storeId}/${address}`;
      const id = { clusterId, storeId };
      this.#connections.set(
        key,
        former.get(key) ?? { id, control: this.#net.connect(address), data: this.#net.connect(address) },
      );
      former.delete(key);
    }
    for (const { control, data } of former.values()) for (const channel of [control, data]) channel.close();
  }
}
