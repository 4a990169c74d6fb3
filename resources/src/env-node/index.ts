/** Connects the RheaData planner to a keyspace, over etcd's API. */
export { connectKeyspaceStore } from "./keyspace-store.js";
