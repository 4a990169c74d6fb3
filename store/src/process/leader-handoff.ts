/** Moves leaders off a store that avoids them, in a static cluster without PD. Under PD, a scheduler does that. */
import type { TimerHandle } from "@rhea/common";
import { LatencyMethods } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { CALL_TIMEOUT, StoreCalls } from "../base/store-calls.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import type { AddressCache } from "../pd-client/address-cache.js";

const ROUND_MS = 500;

/** Runs until closed. A leader stays while no voter that wants to lead can take over. */
export function startLeaderHandoff(
  env: StoreEnvironment,
  engine: StoreEngineCore,
  addresses: AddressCache,
): { close(): void } {
  const calls = new StoreCalls({ env, resolveStore: (storeId) => addresses.resolve(storeId) });
  let timer: TimerHandle | undefined;
  let isClosed = false;
  const led = () => [...engine.internals()].filter(({ isLeader }) => isLeader);
  const wantsLeaders = async (storeId: number): Promise<boolean> => {
    const response = await calls.tryCall(storeId, (channel) => channel.unary(LatencyMethods.Ping, {}, CALL_TIMEOUT));
    return response?.avoidsLeaders === false;
  };
  const round = async (): Promise<void> => {
    const others = new Set(led().flatMap(({ descriptor }) => descriptor.peers.map(({ storeId }) => storeId)));
    others.delete(engine.storeId);
    const willing = await Promise.all([...others].map(async (id) => ((await wantsLeaders(id)) ? id : undefined)));
    if (isClosed) return;
    for (const { regionId, node } of led()) {
      const successors = (node?.status().progress ?? []).filter(
        (peer) => willing.includes(peer.storeId) && peer.isCaughtUp && peer.takesLeadership && peer.hasSpace,
      );
      const successor = successors[regionId % successors.length];
      // After a failure the next round tries again.
      if (successor !== undefined) node?.transferLeadershipTo(successor.peerId).catch(() => undefined);
    }
    next();
  };
  const next = (): void => void (timer = env.scheduler.setTimer(ROUND_MS, () => void round()));
  next();
  return {
    close() {
      isClosed = true;
      timer?.cancel();
      calls.close();
    },
  };
}
