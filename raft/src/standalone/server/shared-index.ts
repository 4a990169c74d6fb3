/**
 * Directories that releases before 0.4.0 created from a member list whose indexes repeat, such as `a:1:1,b:1:1,c:1:1`.
 * Those releases took the index for the peer ID, so each process elected itself, and their logs have diverged.
 */
import { RheaError } from "@rhea/common";
import type { PeerInfo } from "../../node/api.js";
import type { SnapshotStorage } from "../../snapshot/index.js";
import { formatConfiguration } from "../admin-client/index.js";
import type { GroupSettings, Settings } from "./settings.js";

/**
 * Returns the members with which such a directory really ran: one for each peer ID.
 * @throws RheaError INVALID_CONFIG unless the options name exactly those, which is how the user picks this copy.
 */
export function confirmedMembers(settings: Settings, group: GroupSettings, recorded: readonly PeerInfo[]): PeerInfo[] {
  const own = recorded.filter(({ storeId }) => storeId === settings.storeId);
  const members = [...new Map([...recorded, ...own].map((peer) => [peer.peerId, peer])).values()];
  const stores = (peers: readonly PeerInfo[]): string => String(peers.map(({ storeId }) => storeId).sort());
  if (stores(members) === stores(group.firstMembers)) return members;
  throw new RheaError(
    "INVALID_CONFIG",
    `${settings.dataDirectory}: group ${group.groupId} was created from "${formatConfiguration(recorded)}" by a release ` +
      "before 0.4.0, which took members with the same index for one. They never formed one group, and each may have " +
      `acknowledged writes that the others lack. To keep this copy, start it with peers "${formatConfiguration(members)}". ` +
      "Then start the other processes with empty directories and `join: true`, and add them with addPeer",
  );
}

/** The snapshots of such a directory have the local peer at another member's address. This corrects them on reading. */
export function withOwnAddress(storage: SnapshotStorage, { storeId, address }: Settings): SnapshotStorage {
  return {
    disk: storage.disk,
    name: storage.name,
    begin: () => storage.begin(),
    commit: (directory, saved) => storage.commit(directory, saved),
    verify: (snapshot) => storage.verify(snapshot),
    remove: (directory) => storage.remove(directory),
    async open(owner) {
      const { snapshots, damaged } = await storage.open(owner);
      const correct = (peer: PeerInfo) => (peer.peerId === owner.peerId ? { ...peer, storeId, address } : peer);
      return {
        damaged,
        snapshots: snapshots.map((one) => ({ ...one, saved: { ...one.saved, peers: one.saved.peers.map(correct) } })),
      };
    },
  };
}
