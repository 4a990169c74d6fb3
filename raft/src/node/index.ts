/**
 * node: the multi-group host. Called by the owner of a process (the store), on the event loop; calls the state machines of its groups,
 * never re-entrantly. It knows nothing of regions, keys or PD: what a group is for is its state machine's business.
 *
 * Who calls whom: host -> group -> {apply, clients/, members/, elections/, snapshots/, reports/}; host -> {turn, quiet/, messages/ ->
 * ../transport}. Data flows one way: message or proposal -> group -> core -> (turn) log and links -> apply -> state machine.
 */
export { createRaftHost } from "./host.js";
export { resolveLimits } from "./limits.js";
export type * from "./api.js";
