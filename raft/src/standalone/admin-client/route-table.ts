/**
 * JRaft's RouteTable: which groups there are, who their members are, and who leads them, for a client that sends its
 * own requests.
 */
import { RheaError } from "@rhea/common";
import type { PeerInfo } from "../../node/index.js";
import { toList, type CliService, type GivenConfiguration } from "./admin-client.js";
import type { Configuration } from "./configuration.js";

/** Routes of some groups. Nothing is refreshed by itself: do so when a process says that it does not lead. */
export interface RouteTable {
  /**
   * Sets the members of a group, as far as they are known; text as in `parseConfiguration`. Forgets its leader if that
   * is none of them.
   */
  updateConfiguration(groupId: number, configuration: GivenConfiguration): void;
  /** The members of a group as known; undefined for a group that is not known. */
  configuration(groupId: number): Configuration | undefined;
  /** Takes a leader's address that a process gave in a response; undefined: it does not lead. */
  updateLeader(groupId: number, leader: PeerInfo | undefined): void;
  /** The last known leader; undefined if unknown. */
  selectLeader(groupId: number): PeerInfo | undefined;
  /**
   * Asks who leads. Concurrent calls for one group share one request. Rejects as `CliService.getLeader`; NOT_FOUND for
   * a group that is not known.
   */
  refreshLeader(groupId: number, timeoutMs?: number): Promise<PeerInfo>;
  /** Asks for the members, learners among them. Rejects like {@link RouteTable.refreshLeader}. */
  refreshConfiguration(groupId: number, timeoutMs?: number): Promise<Configuration>;
  /** Forgets a group; false if it was not known. */
  removeGroup(groupId: number): boolean;
  /** The groups that are known, in ascending order. */
  groups(): readonly number[];
}

/** Makes a table that asks by means of `cli`; the caller closes that. */
export function createRouteTable(cli: Pick<CliService, "getLeader" | "getPeers" | "getLearners">): RouteTable {
  const routes = new Map<number, Route>();
  const routeOf = (groupId: number): Route => {
    const route = routes.get(groupId);
    if (route !== undefined) return route;
    throw new RheaError("NOT_FOUND", `group ${groupId} is not in the route table: update its configuration first`);
  };
  const table: RouteTable = {
    updateConfiguration(groupId, given) {
      const configuration = toList(given);
      if (configuration.length === 0) {
        throw new RheaError("INVALID_ARGUMENT", `group ${groupId}: a configuration without peers`);
      }
      const route = routes.get(groupId) ?? { configuration, leader: undefined, refreshing: undefined };
      routes.set(groupId, route);
      route.configuration = configuration;
      if (!configuration.some(({ storeId }) => storeId === route.leader?.storeId)) route.leader = undefined;
    },
    configuration: (groupId) => routes.get(groupId)?.configuration,
    updateLeader: (groupId, leader) => void (routeOf(groupId).leader = leader),
    selectLeader: (groupId) => routes.get(groupId)?.leader,
    async refreshLeader(groupId, timeoutMs) {
      const route = routeOf(groupId);
      const fetchLeader = async (): Promise<PeerInfo> => {
        route.leader = undefined;
        route.leader = await cli.getLeader(groupId, route.configuration, { timeoutMs });
        return route.leader;
      };
      return (route.refreshing ??= fetchLeader().finally(() => (route.refreshing = undefined)));
    },
    async refreshConfiguration(groupId, timeoutMs) {
      const route = routeOf(groupId);
      const voters = await cli.getPeers(groupId, route.configuration, { timeoutMs });
      const learners = await cli.getLearners(groupId, route.configuration, { timeoutMs });
      const configuration = [...voters, ...learners];
      // Not for a group that was removed meanwhile.
      if (routes.get(groupId) === route) table.updateConfiguration(groupId, configuration);
      return configuration;
    },
    removeGroup: (groupId) => routes.delete(groupId),
    groups: () => [...routes.keys()].sort((a, b) => a - b),
  };
  return table;
}

interface Route {
  configuration: Configuration;
  leader: PeerInfo | undefined;
  refreshing: Promise<PeerInfo> | undefined;
}
