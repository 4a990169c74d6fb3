/**
 * testkit: virtual time, randomness, network and disk, all driven by one event queue and one seed. For tests only: no
 * program imports it. It knows the interfaces of `@rhea/common` and nothing of raft, stores or clusters.
 */
export { closersPerTest } from "./closers-per-test.js";
export { DAMAGE_KINDS, damageFile, overwrite } from "./env-node/damage.js";
export { folderPerSuite, folderPerTest } from "./env-node/folder-per-test.js";
export { freePort, listenOnLoopback } from "./env-node/free-port.js";
export { hasSeaweedFs, startSeaweedFs, type SeaweedFs } from "./env-node/seaweedfs.js";
export { EventQueue } from "./event-queue.js";
export { polling, rejection, succeeds } from "./outcomes.js";
export { createProcessTime, pickLoad, type ProcessTime } from "./process-time.js";
export { createRandom, type SimRandom } from "./random.js";
export { createSimDisk, type SimDisk } from "./sim-disk.js";
export { createSimNet, type SimNet } from "./sim-net.js";
export { TestDisk, type DiskCall } from "./test-disk.js";
export { TestNet } from "./test-net.js";
export { textMethod } from "./text-method.js";
export { settle, VirtualTime } from "./virtual-time.js";
export { createPartitions, type Link, type Partitions } from "./partitions.js";
