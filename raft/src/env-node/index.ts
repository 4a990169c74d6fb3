/**
 * Node's side of the raft library: the calls that begin and run raft groups in a process. Imported by applications and
 * tests; everything else in the library works on the environment it is given.
 */
export { initRaftServer, startRaftServer } from "./start-raft-server.js";
export { describeOnSignal } from "./describe-on-signal.js";
export type { NodeRaftServerOptions } from "./start-raft-server.js";
export type { RaftServer, RaftServerGroup, RaftServerOptions } from "../standalone/server/api.js";
