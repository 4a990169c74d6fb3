/**
 * admin-client: the client side of raft's administration, JRaft's CliService and RouteTable, and configurations as
 * text. Called by applications and their tools, in any process; it speaks to the CliService of hosts
 * (`node/members/admin-server.ts`) over the net it is given. It proposes nothing itself, keeps no timers while nothing
 * is asked, and knows nothing of PD: a group whose members PD manages is changed through PD.
 */
export { firstPeers, storeIdOf } from "../../node/members/peer-ids.js";
export { formatConfiguration, formatPeer, parseConfiguration, parsePeer, type Configuration } from "./configuration.js";
export {
  createCliService,
  type CliCallOptions,
  type CliService,
  type CliServiceOptions,
  type GivenConfiguration,
  type MembersChange,
  type RebalanceResult,
} from "./admin-client.js";
export { createRouteTable, type RouteTable } from "./route-table.js";
