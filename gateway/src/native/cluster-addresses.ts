/** The addresses of the cluster's PD members and stores. The gateway relays calls to no others. */
import { callOnce } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import type { Login } from "../auth/authenticator.js";
import type { GatewayConfig } from "../process/config.js";

const TIMEOUT_MS = 1_000;

type Kind = "pd" | "stores";

export class ClusterAddresses {
  readonly #config: GatewayConfig;
  readonly #listed: Record<Kind, readonly string[]> = { pd: [], stores: [] };
  readonly #turn: Record<Kind, number> = { pd: 0, stores: 0 };

  constructor(config: GatewayConfig) {
    this.#config = config;
  }

  get isEmpty(): boolean {
    return this.#listed.stores.length === 0;
  }

  /** For an empty address, one that has not failed last. Undefined for an address outside the cluster. */
  resolve(kind: Kind, address: string): string | undefined {
    const known = this.#known(kind);
    return address === "" ? known[this.#turn[kind] % known.length] : known.find((one) => one === address);
  }

  onFailure(kind: Kind, address: string): void {
    if (this.resolve(kind, "") === address) this.#turn[kind]++;
  }

  /** Asks PD, or else the stores. If nobody answers, the addresses stay as they are. */
  async refresh({ kv: { admin }, net }: Login): Promise<void> {
    const options = { timeoutMs: TIMEOUT_MS };
    try {
      const [{ members }, stores] = await Promise.all([admin.clusterInfo(options), admin.stores(options)]);
      this.#listed.pd = members.flatMap(({ address }) => address || []);
      this.#listed.stores = stores.flatMap(({ store }) => store?.address ?? []).filter(Boolean);
    } catch {
      const request = { clusterId: this.#config.clusterId ?? 0 };
      const ask = (address: string) => callOnce(net, address, KvMethods.Revocation, request, TIMEOUT_MS);
      const answer = await Promise.any(this.#known("stores").map(ask)).catch(() => undefined);
      this.#listed.stores = answer?.storeAddresses ?? this.#listed.stores;
    }
  }

  #known(kind: Kind): readonly string[] {
    return [...this.#config[kind], ...this.#listed[kind]];
  }
}
