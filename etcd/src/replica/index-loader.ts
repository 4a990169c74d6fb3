/**
 * Loads a replica's state from its rows, and saves its index so that the next load reads few of them
 * (docs/internals/keyspaces.md). The file is only a cache: at any doubt, all rows are read.
 */
import { RheaError, toLatin1, type Logger } from "@rhea/common";
import type { QueueName, Tenant } from "@rhea/common/admission";
import { KeyspaceState as Phase } from "@rhea/proto";
import type { Group, Host, Row, RowIterator, RowRange } from "../host.js";
import { obsoleteCount, type History, type Version } from "../state/key-index.js";
import type { KeyspaceState } from "../state/keyspace-state.js";
import { ROW, versionKey } from "../state/rows.js";
import { encodeIndex, historiesIn, openIndex } from "../state/saved-index.js";
import { NO_END } from "../state/span.js";
import { prefetchBatches } from "../state/version-prefetcher.js";
import { perform, type Work } from "../work.js";
import { readingAhead } from "./reading-ahead.js";

/** A replica that loads more batches than this avoids leadership meanwhile. */
const LONG_LOAD_SLICES = 16;
/** The index is saved again once this many times its size has been written. */
const WRITTEN_RATIO = 8;
/** After a save, the next for the same cause waits this many times as long as it took. */
const PAUSE_RATIO = 20;
const RETRY_MS = 60_000;

/** Why a save is due: a load could not use the file, or would read many rows beside it. */
type Cause = "unusable" | "behind";

/** The parts of the replica that it uses. */
interface Dependencies {
  readonly name: string;
  readonly group: Group;
  readonly host: Host;
  readonly tenant: Tenant;
  readonly state: KeyspaceState;
  readonly logger: Logger;
  nextRows(iterator: RowIterator, queue: QueueName): Promise<readonly Row[]>;
  nextSlice(queue: QueueName): Promise<void>;
  requireOpen(): void;
  betweenEntries<T>(read: () => T): Work<T>;
}

export class IndexLoader {
  readonly #replica: Dependencies;
  /** Of the file. `writtenBytes` is as in the state, so it is negative if rows were read at the load. */
  #saved = { id: 0, revision: 0, compactedRevision: 0, bytes: 0, writtenBytes: 0 };
  /** Monotonic. A file that a compaction has made useless is replaced at once, however recent it is. */
  #nextSaveMs: Record<Cause, number> = { unusable: 0, behind: 0 };
  #isSaving = false;
  #slices = 0;

  constructor(replica: Dependencies) {
    this.#replica = replica;
  }

  async load(): Promise<void> {
    const { name, state, host } = this.#replica;
    await this.#loadRows({ end: ROW.version });
    const unused = await this.#loadSaved();
    if (unused === undefined) return;
    if (unused !== "") host.logger.log("info", `the saved index is not used: ${unused}`, { keyspace: name });
    state.forgetVersions();
    await this.#loadRows({ start: ROW.version });
  }

  /** Saves the index if that is due, or removes the file of a keyspace that is gone. */
  tick(nowMs: number): void {
    const { name, group, state, tenant, logger } = this.#replica;
    const cause = this.#isSaving ? undefined : this.#causeToSave();
    if (cause === undefined || nowMs < this.#nextSaveMs[cause]) return;
    this.#isSaving = true;
    const onError = (error: unknown): void => {
      this.#pause("unusable", RETRY_MS);
      const { code, message } = RheaError.from(error);
      if (group.isServing) logger.log("warn", `could not save an index: ${message}`, { keyspace: name, code });
    };
    const { id, compactedRevision } = state.record;
    perform(tenant, this.#save({ id, compactedRevision }, cause, nowMs), onError, {
      queue: "long",
      isWanted: () => group.isServing,
    });
  }

  #causeToSave(): Cause | undefined {
    const [{ group, state }, saved] = [this.#replica, this.#saved];
    const { record, revision } = state;
    // The file has the keys of a keyspace that was deleted.
    if (saved.id !== 0 && (saved.id !== record.id || record.state !== Phase.KEYSPACE_SERVING)) return "unusable";
    if (group.isShortOfSpace || record.state !== Phase.KEYSPACE_SERVING) return undefined;
    const { minBytes } = group.indexFile;
    if (saved.id === 0) return state.bytes >= minBytes ? "unusable" : undefined;
    if (saved.revision < record.compactedRevision) return "unusable";
    // The next compaction is usually to the revision at the time of this one.
    if (record.compactedRevision !== saved.compactedRevision && revision !== saved.revision) return "behind";
    const writtenBytes = state.writtenBytes - saved.writtenBytes;
    return writtenBytes > Math.max(minBytes, WRITTEN_RATIO * saved.bytes) ? "behind" : undefined;
  }

  /** Ends a save. */
  #pause(cause: Cause, pauseMs: number): void {
    this.#nextSaveMs[cause] = this.#nextSaveMs.behind = this.#replica.host.clock.monotonicMs() + pauseMs;
    this.#isSaving = false;
  }

  *#save(due: { id: number; compactedRevision: number }, cause: Cause, beganMs: number): Work<void> {
    const { group, state, host } = this.#replica;
    const isSame = (): boolean => state.record.id === due.id && state.record.state === Phase.KEYSPACE_SERVING;
    const mark = yield* this.#replica.betweenEntries(() => ({
      revision: state.revision,
      writtenBytes: state.writtenBytes,
    }));
    const file = isSame() ? yield* encodeIndex(state, due.id, mark.revision) : undefined;
    // A sweep that the file shows must be published first.
    const isValid = (yield* this.#replica.betweenEntries(isSame)) && file !== undefined;
    yield group.indexFile.write(isValid ? file : undefined);
    this.#saved = { ...due, ...mark, id: isValid ? due.id : 0, bytes: file?.length ?? 0 };
    const hasNoKeys = !isValid && isSame() && mark.revision >= state.record.compactedRevision;
    if (hasNoKeys) this.#pause("unusable", RETRY_MS);
    else this.#pause(cause, Math.min(RETRY_MS, PAUSE_RATIO * (host.clock.monotonicMs() - beganMs)));
  }

  /** Undefined if it has loaded all versions. Otherwise why the file is of no use, or "" if there is none. */
  async #loadSaved(): Promise<string | undefined> {
    const { group, state } = this.#replica;
    const file = await group.indexFile.read();
    if (file === undefined) return "";
    const saved = openIndex(file, state, group.rows);
    if (typeof saved === "string") return this.#discard(saved);
    for (const block of saved.blocks) {
      const histories = historiesIn(block);
      await this.#markSwept(histories);
      for (const history of histories) state.restoreSaved(history);
      await this.#replica.nextSlice("apply");
      this.#replica.requireOpen();
      this.#noteSlice();
    }
    const { bytes } = state;
    await this.#loadRows({ start: versionKey({ revision: saved.revision + 1, sub: 0 }) });
    if (state.bytes !== group.size.bytes || state.rowCount !== group.size.keys)
      return this.#discard("its row count or size differs from the stored one");
    const { id, compactedRevision } = state.record;
    this.#saved = {
      id,
      revision: saved.revision,
      compactedRevision,
      bytes: file.length,
      writtenBytes: bytes - state.bytes,
    };
    return undefined;
  }

  /** Marks the versions that sweeps have deleted since the save. Where a sweep has yet to pass, only the rows tell. */
  async #markSwept(histories: readonly History[]): Promise<void> {
    const { group, state } = this.#replica;
    const { compactedRevision, sweepFrom, sweepsAgain } = state.record;
    const sweptTo = sweepFrom === null ? NO_END : sweepsAgain ? "" : toLatin1(sweepFrom);
    const uncertain: Version[] = [];
    for (const history of histories) {
      for (const version of history.versions.slice(0, obsoleteCount(history, compactedRevision))) {
        if (history.key < sweptTo) version.isSwept = true;
        else uncertain.push(version);
      }
    }
    for (const batch of prefetchBatches(uncertain)) {
      const loaded = await state.prefetcher.hold(batch);
      this.#replica.requireOpen();
      for (const [at, version] of batch.entries())
        version.isSwept = (loaded?.(at) ?? group.rows.get(versionKey(version))) === undefined;
    }
  }

  /** Has the next tick replace or remove the file. */
  #discard(why: string): string {
    this.#saved = { ...this.#saved, id: -1 };
    return why;
  }

  async #loadRows(range: RowRange): Promise<void> {
    const { group, state } = this.#replica;
    const iterator = group.rows.scan("", range);
    for await (const rows of readingAhead(iterator, () => this.#replica.nextRows(iterator, "apply"))) {
      for (const row of rows) state.restore(row);
      this.#noteSlice();
    }
  }

  /** Repeats the notice, because the raft peer may have started only meanwhile. */
  #noteSlice(): void {
    if (++this.#slices % LONG_LOAD_SLICES === 0) this.#replica.group.setLoading(true);
  }
}
