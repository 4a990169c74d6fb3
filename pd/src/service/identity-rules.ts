/** Validates a registering store: its identity, incarnation (start count), name and address. Pure. */
import { RheaError, lostStore } from "@rhea/common";
import { bootMark, isOfAnotherDisk, logEndAfter, type Life } from "@rhea/raft";
import { storeHealth, type ClusterView, type StoreIdentity, type StoreView } from "../cluster/index.js";

/**
 * Throws unless the process may act as this store:
 * - STALE_IDENTITY: a tombstone, another uuid, an older incarnation, a copy of the disk, or a log whose end (`logEnd`,
 *   0 if not sent) is before a position that an earlier process had made durable.
 * - DISK_LOST: a new id with the name of a store that is not down.
 * - ALREADY_EXISTS: the address of a connected store or, for a new id, of any store that is not down. Known stores can
 *   therefore exchange addresses, as containers do when their host restarts.
 */
export function requireAdmissible(identity: StoreIdentity, view: ClusterView, nowMs: number, logEnd = 0): void {
  const { storeId, name } = identity;
  if (storeId === 0 || name === "" || identity.address === "" || identity.uuid === "") {
    throw new RheaError("INVALID_ARGUMENT", `store ${storeId}: id, name, address and uuid must be given`);
  }
  const known = view.stores.get(storeId);
  if (known !== undefined) requireSameIdentity(identity, known, logEnd);
  for (const other of view.stores.all()) {
    if (other.storeId === storeId || storeHealth(other, nowMs, view.settings) === "down") continue;
    if (known === undefined && other.name === name) {
      throw new RheaError(
        "DISK_LOST",
        `store name ${name} belongs to store ${other.storeId}, which is not down: a store under a known name without its identity has lost its disk; ` +
          `report the loss of store ${other.storeId} or choose another name`,
      );
    }
    if (known === undefined || other.isConnected) requireOtherAddress(identity, other);
  }
}

/**
 * A store whose disk was copied or rolled back may have forgotten votes and acknowledged entries, so it must not rejoin
 * raft. The boot nonce is unique to each start. The log is compared only for a new start, because a running process may
 * have reported later frames since it measured its log's end.
 */
function requireSameIdentity(identity: StoreIdentity, known: StoreView, ownLogEnd: number): void {
  const { storeId } = identity;
  const stale = (why: string) => new RheaError("STALE_IDENTITY", `store ${storeId} (${known.name}): ${why}`);
  if (known.lifecycle === "tombstone") throw stale("it was removed from the cluster for good");
  if (known.uuid !== identity.uuid) throw stale(`uuid ${identity.uuid} is not the registered one`);
  // The uuid alone is no proof of identity, because other stores know it. The certificate vouches for the name.
  if (known.name !== identity.name) throw stale(`a store cannot be renamed, and this one is called ${identity.name}`);
  if (identity.incarnation < known.incarnation) {
    throw stale(
      `incarnation ${identity.incarnation} is older than ${known.incarnation}: a newer process of this store has started`,
    );
  }
  if (isOfAnotherDisk(incarnationOf(identity), incarnationOf(known))) {
    throw stale(`another process with incarnation ${known.incarnation} exists: is the data directory a copy?`);
  }
  const { logFrame } = known;
  const lastBoot = { incarnation: known.incarnation, boot: bootMark(incarnationOf(known).bootNonce) };
  const logEnd = logEndAfter({ ...incarnationOf(identity), logEnd: ownLogEnd }, lastBoot);
  if (identity.bootNonce !== known.bootNonce && logEnd > 0 && logEnd <= logFrame) {
    const log = `its log ends before frame ${logEnd} after ${logFrame} was durable`;
    throw lostStore("STALE_IDENTITY", `store ${storeId} (${known.name}): ${log}: its disk is stale`, {
      advice: "restore its latest disk, or replace the store under a new name",
    });
  }
}

function incarnationOf({ incarnation, bootNonce }: StoreIdentity): Life {
  return { incarnation, bootNonce: Buffer.from(bootNonce, "hex") };
}

function requireOtherAddress(identity: StoreIdentity, other: StoreView): void {
  const raftOf = (store: StoreIdentity) => (store.raftAddress === "" ? store.address : store.raftAddress);
  const isShared = identity.address === other.address || raftOf(identity) === raftOf(other);
  if (!isShared) return;
  throw new RheaError(
    "ALREADY_EXISTS",
    `address ${identity.address} of store ${identity.storeId} (${identity.name}) belongs to store ${other.storeId} (${other.name}), which is not down: ` +
      "use another address, or remove that store first",
  );
}
