/**
 * The server side of a store's heartbeat stream: admits the store by its first message, then hands every message to the
 * coordinator.
 *
 * Admission is asynchronous. Messages that arrive meanwhile are buffered, and delivered in order after the first. A
 * stream belongs to the coordinator that admitted it, so after a change of leadership the store must reconnect.
 *
 * A store that was told that PD's metadata is lost adds a rebuild report to its first message. Only such a message has
 * a `featureLevel` other than 0.
 */
import { RheaError, requireOwnName, type RpcStream } from "@rhea/common";
import type { PdToStoreInit, StoreToPd } from "@rhea/proto";
import { identityFromProto, type StoreIdentity } from "../cluster/index.js";
import type { Coordinator } from "./coordinator.js";
import { requireCluster, type ServedClusters } from "./cluster-guard.js";
import type { Listener } from "./sessions.js";

/**
 * Serves one stream. `leading` throws PD_NOT_LEADER where this member does not lead. `onThrown`: a coordinator has
 * thrown on a message.
 */
export function serveHeartbeats(
  stream: RpcStream<StoreToPd, PdToStoreInit>,
  served: ServedClusters,
  leading: (clusterId: number) => Coordinator,
  onThrown: (coordinator: Coordinator, thrown: unknown) => void,
): void {
  const sender = { send: (message: PdToStoreInit) => stream.send(message), close: () => stream.close() };
  let admitted: Listener | undefined;
  let serving: Coordinator | undefined;
  let isAdmitting = false;
  let isClosed = false;
  const isOpen = () => !isClosed;
  const early: StoreToPd[] = [];

  const mayBegin = (coordinator: Coordinator): boolean => {
    if (isClosed) return false;
    // Leadership may have been lost and regained meanwhile, and the old coordinator ignores messages.
    if (leading(coordinator.clusterId) !== coordinator)
      throw new RheaError("PD_NOT_LEADER", "PD's leadership changed, reconnect");
    return true;
  };
  const admit = async (first: StoreToPd) => {
    const clusterId = await requireCluster(first, stream.caller, served);
    if (!isOpen()) return;
    requireOwnName(stream.caller, identityOf(first));
    const coordinator = (serving = leading(clusterId));
    await takeKeptState(coordinator, first);
    if (coordinator.loss.isLost) {
      if (!mayBegin(coordinator)) return;
      // It registered before the loss was detected, so it sent no rebuild report: make it reconnect.
      if (first.featureLevel === 0) coordinator.loss.requireRecords();
      admitted = coordinator.heartbeats.collectReports(identityOf(first), sender);
    } else {
      // The store sent a rebuild report, but the rebuild is over. Make it reconnect, or it would never register.
      if (first.featureLevel !== 0) throw new RheaError("UNAVAILABLE", "PD has its records again: re-register");
      const identity = requireRegistered(identityOf(first), coordinator);
      await coordinator.storeManager.putStore(identity);
      if (!mayBegin(coordinator)) return;
      coordinator.heartbeats.openSession(identity, sender, first.primaryCheck);
      const { storeId } = identity;
      admitted = {
        onMessage: (message) => coordinator.heartbeats.onMessage(storeId, message),
        onClose: () => coordinator.heartbeats.closeSession(storeId, sender),
      };
    }
    for (const message of [first, ...early.splice(0)]) admitted.onMessage(message);
  };

  stream.listen({
    onMessage(message) {
      if (admitted !== undefined && serving !== undefined) {
        try {
          admitted.onMessage(message);
        } catch (thrown) {
          onThrown(serving, thrown);
        }
      } else if (isAdmitting) {
        early.push(message);
      } else {
        isAdmitting = true;
        admit(message).catch((thrown: unknown) => refuse(stream, thrown));
      }
    },
    onClose() {
      isClosed = true;
      admitted?.onClose();
    },
  });
}

/** PD's timestamp bound and revocations may be stale or lost, so the store's are applied before it is admitted. */
async function takeKeptState({ timestamps, config }: Coordinator, first: StoreToPd): Promise<void> {
  if (first.timestampsEndMs > 0) await timestamps.raiseTo(first.timestampsEndMs);
  await config.addRevocations(first.revocations);
}

function refuse(stream: RpcStream<StoreToPd, PdToStoreInit>, thrown: unknown): void {
  const error = RheaError.from(thrown);
  const code = error.code === "NOT_LEADER" ? "PD_NOT_LEADER" : error.code;
  stream.send({ error: { code, message: error.message, leaderAddress: error.details.leader?.address ?? "" } });
  stream.close();
}

function identityOf(first: StoreToPd): StoreIdentity {
  if (first.store === null)
    throw new RheaError("INVALID_ARGUMENT", "heartbeats: the first message of a stream must name the store");
  return identityFromProto(first.store);
}

function requireRegistered(identity: StoreIdentity, coordinator: Coordinator): StoreIdentity {
  if (coordinator.cluster.stores.get(identity.storeId) === undefined) {
    throw new RheaError(
      "NOT_FOUND",
      `store ${identity.storeId} is not registered with this cluster: call PutStore first`,
    );
  }
  return identity;
}
