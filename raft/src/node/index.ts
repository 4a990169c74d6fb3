/**
 * node: the multi-raft host. The application (a store or PD) calls it on the event loop, and it calls the groups' state
 * machines, never re-entrantly. It knows nothing of regions or keys.
 *
 * `host` wires up `host-loop` (scheduling), `host-ticker`, `host-transport`, `group-registry` and `ready-cycle`. Each
 * `group` has a public `node-handle` and a `ready-handler`. Data flows one way: message or proposal -> group -> core ->
 * Ready -> log and transport -> apply.
 */
export { createRaftHost } from "./host.js";
export { resolveLimits } from "./limits.js";
export type * from "./api.js";
