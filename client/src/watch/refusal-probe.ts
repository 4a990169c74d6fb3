/**
 * Finds out whether a failing watch faces an outage, or servers that refuse this client because of its certificate or
 * cluster id. The sender retries both alike, so this asks the servers on new connections. All watches of a client share
 * one probe and its cached results.
 */
import { RheaError, type Net, type RpcChannel } from "@rhea/common";
import { KvMethods, PdMethods } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { OPENING_MS } from "../environment.js";

const PROBE = { timeoutMs: OPENING_MS };
/** How long the result for an address is reused. */
const CACHE_MS = 5_000;

/** The error is the refusal. */
type Outcome = RheaError | "accepted" | "unreachable";
type Request = (channel: RpcChannel) => Promise<{ readonly clusterId: number }>;

const unanimous = (outcomes: readonly Outcome[]): RheaError | undefined =>
  outcomes.every((outcome) => outcome instanceof RheaError) ? outcomes[0] : undefined;

export class RefusalProbe {
  readonly #ctx: CallContext;
  readonly #net: Net;
  readonly #recent = new Map<string, { readonly atMs: number; readonly outcome: Promise<Outcome> }>();

  constructor(ctx: CallContext, net: Net) {
    this.#ctx = ctx;
    this.#net = net;
  }

  /**
   * Returns CLUSTER_MISMATCH or PERMISSION_DENIED if all stores of the key's region refuse this client, or if none
   * accepts it and all PD members refuse. One refusal proves nothing: another cluster may have reused the address.
   */
  async refusalAt(key: string): Promise<RheaError | undefined> {
    const { router, options } = this.#ctx;
    const { clusterId } = this.#ctx.cluster;
    const replicas = router.get(key)?.replicas.flatMap(({ storeId }) => router.addressOf(storeId) ?? []);
    const [stores, members] = await Promise.all([
      this.#probeAll(replicas ?? [...router.addresses().values()], (channel) =>
        channel.unary(KvMethods.Routes, { limit: 1, clusterId }, PROBE),
      ),
      this.#probeAll(options.pd, (channel) => channel.unary(PdMethods.ClusterInfo, { header: { clusterId } }, PROBE)),
    ]);
    return stores.includes("accepted") ? undefined : (unanimous(stores) ?? unanimous(members));
  }

  #probeAll(addresses: readonly string[], request: Request): Promise<Outcome[]> {
    const nowMs = this.#ctx.clock.monotonicMs();
    for (const [address, { atMs }] of this.#recent) if (nowMs - atMs >= CACHE_MS) this.#recent.delete(address);
    const outcomes = addresses.map((address) => {
      const probe = this.#recent.get(address) ?? { atMs: nowMs, outcome: this.#probe(address, request) };
      this.#recent.set(address, probe);
      return probe.outcome;
    });
    return Promise.all(outcomes);
  }

  async #probe(address: string, request: Request): Promise<Outcome> {
    let channel: RpcChannel | undefined;
    try {
      channel = this.#net.connect(address);
      this.#ctx.cluster.observe((await request(channel)).clusterId, address);
      return "accepted";
    } catch (thrown) {
      const error = RheaError.from(thrown);
      if (error.code === "CLUSTER_MISMATCH" || error.code === "PERMISSION_DENIED") return error;
      if (error.details.isCertificateRefused !== true) return "unreachable";
      return new RheaError("PERMISSION_DENIED", error.message, { cause: error });
    } finally {
      channel?.close();
    }
  }
}
