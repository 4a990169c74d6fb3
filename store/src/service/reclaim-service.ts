/** The RPC behind `rheactl reclaim`. */
import { RheaError, type RpcServer } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { requireCluster } from "../base/protocol.js";
import type { Overlay } from "../overlay/overlay.js";

export function addReclaimService(
  server: RpcServer,
  overlay: Pick<Overlay, "flush">,
  own: Pick<StoreEngineOptions, "clusterId" | "storeId" | "kv">,
): void {
  server.unary(KvMethods.Reclaim, async ({ start, clusterId }) => {
    requireCluster(clusterId, own);
    const { reclaimer } = own.kv;
    if (reclaimer === undefined)
      throw new RheaError(
        "OPERATION_REFUSED",
        `store ${own.storeId} has the memory engine, which keeps no deleted rows`,
      );
    if (start) {
      await overlay.flush();
      reclaimer.request({ start: "", end: "" });
    }
    const { usedBytes, liveBytes, hasRequests, failure } = reclaimer.usage();
    if (hasRequests && failure !== undefined) throw failure;
    return { usedBytes, liveBytes, isReclaiming: hasRequests };
  });
}
