/** What keyspaces need of the machine: a port that speaks gRPC, and a thread for bcrypt. */
export { openEtcdPort, type EtcdPort, type EtcdPortOptions } from "./port.js";
export { bcryptInWorker } from "./bcrypt-thread.js";
