/** The Node-specific parts of keyspaces: the gRPC port and the bcrypt thread. */
export { openEtcdPort, type EtcdPort, type EtcdPortOptions } from "./port.js";
export { bcryptInWorker } from "./bcrypt-thread.js";
