/** PD answers its own cluster alone, on whatever address: checked before anything else, so that no stranger hears even where the leader is. */
import { RheaError, requireOwnName, type Caller, type RpcServer } from "@rhea/common";
import { PdMethods, type PdHeader } from "@rhea/proto";

/** Throws CLUSTER_MISMATCH unless the request is for this cluster. */
export function requireCluster(header: PdHeader | null, clusterId: number): void {
  const named = header?.clusterId ?? 0;
  if (named === clusterId) return;
  if (named === 0) {
    throw new RheaError("CLUSTER_MISMATCH", `the request names no cluster, this PD serves cluster ${clusterId}`);
  }
  throw new RheaError(
    "CLUSTER_MISMATCH",
    `the request is for cluster ${named}, this PD serves cluster ${clusterId}; one that takes the place of a PD whose data was lost ` +
      `is started with an empty dataDir, clusterId ${named} and initialState lost`,
  );
}

/** Throws PERMISSION_DENIED where a store or a member speaks for another one. */
function requireOwn(request: object, caller: Caller | undefined): void {
  const { store, name } = request as { readonly store?: { readonly name: string } | null; readonly name?: string };
  if (caller?.role === "store" && store) requireOwnName(caller, store);
  if (caller?.role === "pd" && name !== undefined) requireOwnName(caller, { ...request, name });
}

/** Has every unary call of a server checked. Who does not know the cluster yet may ask for it: ClusterInfo alone takes an id of 0. */
export function guardCluster(server: RpcServer, clusterId: number): Pick<RpcServer, "unary"> {
  return {
    unary: (method, handler) => {
      server.unary(method, async (request, context) => {
        const { header = null } = request as { readonly header?: PdHeader | null };
        const isQuestion = method.path === PdMethods.ClusterInfo.path && (header?.clusterId ?? 0) === 0;
        if (!isQuestion) requireCluster(header, clusterId);
        requireOwn(request as object, context.caller);
        return handler(request, context);
      });
    },
  };
}
