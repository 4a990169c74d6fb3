/**
 * Checks the cluster id of every request. PD serves its own (host) cluster and the guest clusters that share it, each
 * only about itself. The check runs first, so that other callers do not even learn the leader's address.
 */
import { RheaError, requireOwnName, type Caller, type RpcServer } from "@rhea/common";
import { PdMethods, type PdGuestRecord, type PdHeader, type PutStoreRequest, type Store } from "@rhea/proto";

/**
 * Maximum length of a request's `origin` and `reason`. They are logged, and kept with each of the last thousand
 * operations.
 */
const MAX_TEXT_LENGTH = 4_096;

/** The clusters that a member knows of. */
export interface ServedClusters {
  readonly hostId: number;
  /** Resolves to undefined if the cluster is not an admitted guest. */
  guest(clusterId: number): Promise<PdGuestRecord | undefined>;
  /** Called before a store that has held data is refused, because its cluster is not served here. */
  onOtherCluster?(clusterId: number, store: Store): Promise<void>;
}

/** Every request to PD. */
export interface RequestWithHeader {
  readonly header: PdHeader | null;
}

/** What `PutStore` says about its caller. */
type Registration = Partial<Pick<PutStoreRequest, "store" | "hasHistory">>;

/**
 * Returns the id of the cluster that a request is for. Throws CLUSTER_MISMATCH unless that is served here, and the
 * caller belongs to it.
 */
export async function requireCluster(
  { header, store, hasHistory }: RequestWithHeader & Registration,
  caller: Caller | undefined,
  served: ServedClusters,
): Promise<number> {
  const { hostId } = served;
  const named = header?.clusterId ?? 0;
  // The caller's cluster id comes from its certificate, so it is 0 without TLS.
  const certified = caller?.clusterId ?? 0;
  const refuse = (why: string) => new RheaError("CLUSTER_MISMATCH", why);
  if (named === 0) throw refuse(`the request names no cluster, this PD serves cluster ${certified || hostId}`);
  const isGuestCalling = certified !== 0 && certified !== hostId;
  const notOwn = () => refuse(`the request is for cluster ${named}, the caller's certificate for cluster ${certified}`);
  if (isGuestCalling && named !== certified) throw notOwn();
  if (named === hostId) return named;
  const guest = await served.guest(named);
  if (guest === undefined) {
    if (store && hasHistory === true) await served.onOtherCluster?.(named, store);
    throw refuse(
      `the request is for cluster ${named}, this PD serves cluster ${hostId}; one that takes the place of a PD whose data was lost ` +
        `is started with an empty dataDir, clusterId ${named} and initialState lost; a guest is admitted by rheactl pd clusters add`,
    );
  }
  if (certified === (guest.authorities === "" ? 0 : named)) return named;
  throw certified === 0 ? refuse(`cluster ${named} is served only to callers whose certificate names it`) : notOwn();
}

/** Throws PERMISSION_DENIED if a store or member acts under another's name. */
function requireOwn(request: object, caller: Caller | undefined): void {
  const { store, name } = request as { readonly store?: { readonly name: string } | null; readonly name?: string };
  if (caller?.role === "store" && store) requireOwnName(caller, store);
  if (caller?.role === "pd" && name !== undefined) requireOwnName(caller, { ...request, name });
}

function requireShortTexts(path: string, request: Partial<Record<"origin" | "reason", string>>): void {
  for (const field of ["origin", "reason"] as const) {
    const length = request[field]?.length ?? 0;
    if (length > MAX_TEXT_LENGTH)
      throw new RheaError(
        "INVALID_ARGUMENT",
        `${path}: ${field} has ${length} characters, ${MAX_TEXT_LENGTH} are allowed`,
      );
  }
}

/**
 * Wraps a server so that every unary call is checked. Only ClusterInfo accepts cluster id 0, for discovery: it means
 * the cluster of the caller's certificate, or else the host. Streams are not covered, so each stream handler must call
 * {@link requireCluster} itself.
 */
export function guardCluster(server: RpcServer, served: ServedClusters): Pick<RpcServer, "unary"> {
  return {
    unary: (method, handler) => {
      server.unary(method, async (received, context) => {
        const { caller } = context;
        const isDiscovery =
          method.path === PdMethods.ClusterInfo.path && !(received as RequestWithHeader).header?.clusterId;
        const request = isDiscovery
          ? { ...received, header: { clusterId: (caller?.clusterId ?? 0) || served.hostId } }
          : received;
        const clusterId = await requireCluster(request as RequestWithHeader, caller, served);
        if (clusterId !== served.hostId && method.isForGuests !== true) {
          const why = `cluster ${clusterId} is a guest: only cluster ${served.hostId}, to which PD belongs, may call it`;
          throw new RheaError("PERMISSION_DENIED", `${method.path}: ${why}`);
        }
        requireOwn(request as object, caller);
        requireShortTexts(method.path, request as object);
        return handler(request, context);
      });
    },
  };
}
