/**
 * files: etcd's snapshot files, which are bbolt databases with a hash at the end. A store streams one of a keyspace,
 * and `rheactl` reads one to restore it. A keyspace's stored rows can be read in the same way, and either can be loaded
 * into a new keyspace.
 * Nothing here touches a disk, and nothing is changed in place.
 */
export type { FileBytes } from "./bolt-reader.js";
export { readSnapshot, type Snapshot } from "./read-snapshot.js";
export type { Image, ImageAuth, ImageLease, ImageVersion } from "../image.js";
export { snapshotFile } from "./write-snapshot.js";
export {
  dropLeases,
  fillKeyspace,
  loadAuth,
  loadHistory,
  loadKeyspace,
  loadLeases,
  stopIfInterrupted,
  type LoadOptions,
  type LoadResult,
  type LoadSource,
  type LoadTarget,
} from "./load-keyspace.js";
export { BatchSender, encodeKey } from "./batch-sender.js";
export { Replayer, type History, type ReplayBatch } from "./replayer.js";
export { checkFit } from "./check-fit.js";
export { readKeyspaceRows, type KeyspaceContents } from "./read-rows.js";
export { leastRevisionOf } from "../state/keyspace-state.js";
export { MIN_REVISION_STEP } from "../state/former-revision.js";
export { ROW, decodeFormerRevision, leaseKey } from "../state/rows.js";
export { fitsBcrypt, matchesBcrypt, newBcryptHash } from "../password-hash.js";
export { ADMISSION_PROBE_PATH } from "../call.js";
export { NO_CERTIFICATE, accessProblem, classifyCa } from "../state/client-access.js";
