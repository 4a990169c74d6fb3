// Keeps the leaders of all regions on the stores that are labelled home=yes, and spreads them evenly there.
export function plugin({ transferLeader, log }) {
  const isHome = (store) => store?.labels.home === "yes" && store.state === "up";
  /** The stores at home that could lead the region, the one with the fewest leaders first. */
  const heirsOf = (region, cluster) =>
    region.peers
      .filter((peer) => peer.isVoter && peer.storeId !== region.leaderStoreId)
      .map((peer) => cluster.store(peer.storeId))
      .filter(isHome)
      .sort((a, b) => a.leaderCount - b.leaderCount);
  const away = new Set();

  return {
    handlers: {
      "note-return"({ regionId, leaderStoreId }, cluster) {
        const id = `${cluster.clusterId}/${regionId}`;
        if (!isHome(cluster.store(leaderStoreId))) away.add(id);
        else if (away.delete(id)) log("a leader is home", { regionId, storeId: leaderStoreId });
      },
    },
    checkers: {
      "bring-home"(region, cluster) {
        if (isHome(cluster.store(region.leaderStoreId))) return undefined;
        const [heir] = heirsOf(region, cluster);
        return heir && transferLeader(region.regionId, heir.storeId, `store ${region.leaderStoreId} is not at home`);
      },
    },
    schedulers: {
      *"spread-at-home"(cluster) {
        const homes = cluster.stores().filter(isHome);
        const fewest = Math.min(...homes.map((store) => store.leaderCount));
        for (const { storeId } of homes) {
          for (const region of cluster.regionsOn(storeId)) {
            const { leaderCount } = cluster.store(storeId);
            if (leaderCount - fewest < 2) break;
            if (region.leaderStoreId !== storeId || region.isBusy || !region.isHealthy) continue;
            const [heir] = heirsOf(region, cluster);
            if (heir === undefined || leaderCount - heir.leaderCount < 2) continue;
            yield transferLeader(region.regionId, heir.storeId, `${leaderCount} leaders against ${heir.leaderCount}`);
          }
        }
      },
    },
  };
}
