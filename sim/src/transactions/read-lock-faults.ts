/**
 * Faults for consistent reads across regions. The coordinating store locks each region at its leader, and then asks for
 * the regions' revisions (stamps), which together must describe one instant (a cut). A leader change between the two
 * steps loses the lock and lets writes in, which the read must detect. The workload's history check shows if it does
 * not.
 */
import { sleep, type Environment, type RpcChannel } from "@rhea/common";
import { ReadLockStep, TransactionMethods, type ReadLockRequest } from "@rhea/proto";
import { regionsOf } from "../merges/merge-context.js";
import { attempt } from "../world/admin-faults.js";
import type { SmallCluster } from "../world/small-cluster.js";

/** Long enough for a new leader to take writes, and shorter than the locks' lease. */
const STAMP_DELAY_MS = 300;

export class ReadLockFaults {
  #cluster: SmallCluster | undefined;
  /** By cut and address: the regions that the store there was last asked to lock. */
  readonly #locked = new Map<string, ReadLockRequest["parts"]>();

  /** From now on, some regions change their leader, and so lose their lock, before they are stamped. */
  start(cluster: SmallCluster): void {
    this.#cluster = cluster;
  }

  stop(): void {
    this.#cluster = undefined;
  }

  /** Returns a store's environment with these faults in its network. */
  wrap(env: Environment): Environment {
    const connect = (address: string): RpcChannel => {
      const channel = env.net.connect(address);
      const unary: RpcChannel["unary"] = (method, request, options) => {
        const send = () => channel.unary(method, request, options);
        if (method.path !== TransactionMethods.ReadLock.path) return send();
        return this.#beforeSending(env, address, request as ReadLockRequest).then(send);
      };
      return { address, unary, stream: (method) => channel.stream(method), close: () => channel.close() };
    };
    return { ...env, net: { ...env.net, connect } };
  }

  async #beforeSending({ scheduler }: Environment, address: string, request: ReadLockRequest): Promise<void> {
    const [cluster, id] = [this.#cluster, `${request.id} ${address}`];
    if (cluster === undefined) return;
    if (request.parts.length > 0) this.#locked.set(id, request.parts);
    if (request.step === ReadLockStep.READ_LOCK_WAIT) cluster.count("readLockInKeyOrder");
    if (request.step !== ReadLockStep.READ_LOCK_STAMP || !cluster.random.chance(0.2)) return;
    for (const { regionId, storeId: leader } of this.#locked.get(id) ?? []) {
      const peers = regionsOf(cluster).find((region) => region.regionId === regionId)?.peers ?? [];
      const storeId = cluster.pickAny(peers.filter((peer) => peer.storeId !== leader))?.storeId;
      if (storeId !== undefined)
        attempt(cluster, "readLockLost", cluster.admin.addOperation({ kind: "transfer-leader", regionId, storeId }));
    }
    await sleep(scheduler, STAMP_DELAY_MS);
  }
}
