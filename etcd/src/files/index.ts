/**
 * files: etcd's snapshot files, which are bbolt databases with a hash at the end. A store streams one of a keyspace, and `rheactl` reads one to restore it.
 * Nothing here touches a disk, and nothing is changed in place.
 */
export type { FileBytes } from "./bolt-reader.js";
export { readSnapshot, type Snapshot } from "./read-snapshot.js";
export type { Image, ImageLease, ImageVersion } from "../image.js";
export { snapshotFile } from "./write-snapshot.js";
