/** Sends an etcd's history to a loading keyspace, from a snapshot or from a watch. */
import type { KeyspaceInfo, ReplayPosition } from "@rhea/proto";
import type { KeyValue } from "@rhea/proto/etcd";
import { positionAfter } from "../state/replay.js";
import { encodeKey, isBatchFull } from "./batch-sender.js";

/** Each batch costs two round trips, so it takes nearly all of the 2 MiB that a request may have. */
const BATCH_BYTES = (2 << 20) - (64 << 10);

/** All that an etcd has not compacted. */
export interface History {
  readonly revision: number;
  /** 0: nothing was ever compacted. */
  readonly compactedRevision: number;
  readonly versionCount: number;
  /** In the order in which they were written. A deletion has only its key and `modRevision`. */
  versions(): Iterable<KeyValue>;
}

/** The argument of the client's `KeyspaceAdmin.replay`. */
export interface ReplayBatch {
  readonly position?: ReplayPosition;
  readonly keys?: Uint8Array[];
  readonly revision?: number;
  readonly compactedRevision?: number;
}

type Send = (batch: ReplayBatch) => Promise<KeyspaceInfo>;

/** Order matters, so one batch is in flight while the next one fills. After a failure, no more are sent. */
export class Replayer {
  readonly #send: Send;
  #keys: Uint8Array[] = [];
  #bytes = 0;
  /**
   * The positions before and after the batch that is filling. A position stands for all versions up to its `revision`,
   * plus `sub` versions of the next. By `#start`, the keyspace skips repeated versions and refuses a gap.
   */
  #start: ReplayPosition;
  #end: ReplayPosition;
  /** Set while that batch waits for its turn. */
  #queued: { readonly taken: Promise<unknown>; readonly sent: Promise<KeyspaceInfo> } | undefined;
  #lastSent: Promise<unknown> = Promise.resolve();

  /** Continues after `revision`, which the keyspace has in full. */
  constructor(send: Send, revision: number) {
    this.#send = send;
    this.#start = this.#end = { revision, sub: 0 };
  }

  /** Await each call before the next. Ignores a version of a revision that is complete. */
  async add(version: KeyValue): Promise<void> {
    if (version.modRevision <= this.#end.revision) return;
    const row = encodeKey(version);
    if (isBatchFull(this.#keys.length, this.#bytes + row.length, BATCH_BYTES)) await this.#enqueue().taken;
    this.#keys.push(row);
    this.#bytes += row.length;
    this.#end = positionAfter(this.#end, version.modRevision);
  }

  /**
   * Declares that all versions up to `revision` were added, and resolves when the keyspace has them. It need not be
   * awaited before the next `add`: an import that follows a live etcd relies on that to batch revisions.
   */
  complete(revision: number): Promise<KeyspaceInfo> {
    if (revision > this.#end.revision) this.#end = { revision, sub: 0 };
    return this.#enqueue().sent;
  }

  #enqueue() {
    if (this.#queued !== undefined) return this.#queued;
    const taken = this.#lastSent.then((): ReplayBatch => {
      const batch = { position: this.#start, keys: this.#keys, revision: this.#end.revision };
      [this.#start, this.#keys, this.#bytes, this.#queued] = [this.#end, [], 0, undefined];
      return batch;
    });
    const sent = taken.then(this.#send);
    this.#lastSent = sent;
    // It may fail before it is awaited.
    sent.catch(() => undefined);
    return (this.#queued = { taken, sent });
  }
}

/** Sends what `history` has after `revision`. `onProgress` gets the number of versions read. */
export async function replayHistory(
  send: Send,
  history: History,
  revision: number,
  onProgress?: (versions: number) => void,
): Promise<KeyspaceInfo> {
  let count = 0;
  const replayer = new Replayer((batch) => {
    onProgress?.(count);
    return send({ ...batch, compactedRevision: history.compactedRevision });
  }, revision);
  for (const version of history.versions()) {
    await replayer.add(version);
    count++;
  }
  return replayer.complete(history.revision);
}
