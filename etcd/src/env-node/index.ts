/** What keyspaces need of the machine: a port that speaks gRPC. */
export { openEtcdPort, type EtcdPort, type EtcdPortOptions } from "./port.js";
