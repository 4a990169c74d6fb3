/**
 * Manages the stored snapshots of a group with an in-memory state machine (the `snapshots` option): saves and prunes
 * them, selects one at startup, adopts those from the leader, and pins the newest while it is sent.
 * `snapshot-schedule.ts` decides when to save.
 */
import { RheaError, writeError, type Disk, type Logger, type Semaphore } from "@rhea/common";
import type { PeerId } from "../../core/types.js";
import type { GroupLog } from "../../log/api.js";
import type { SnapshotFiles, SnapshotPosition, SnapshotStorage, StoredSnapshot } from "../../snapshot/api.js";
import { copyFiles } from "../../snapshot/copy-files.js";
import { snapshotFiles, snapshotWriter } from "../../snapshot/snapshot-files.js";
import type { NodeMetrics, StateMachine } from "../api.js";
import type { InstalledSnapshot, ApplyBarrier } from "../apply.js";
import { closing } from "../node-errors.js";
import type { ScheduledGroup, SnapshotPolicy } from "./snapshot-schedule.js";

/** What saving needs of its group. */
export interface NodeSnapshotsOptions {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly storage: SnapshotStorage;
  /** Snapshots kept. */
  readonly keep: number;
  readonly policy: SnapshotPolicy;
  readonly stateMachine: StateMachine;
  readonly slots: Semaphore;
  readonly logger: Logger;
  readonly nowMs: () => number;
  /** How far the state machine is. */
  readonly progress: { readonly applied: number; readonly appliedBytes: number };
  /** Runs something between two batches of entries. */
  betweenBatches(barrier: ApplyBarrier): void;
  /** A snapshot was stored: the log may be truncated. */
  onStored(): void;
}

/** What a group's storage held when it was opened. */
export interface OpenedSnapshots {
  /** The newest whole snapshot that the log continues from, if there is one. */
  readonly newest: StoredSnapshot | undefined;
  /** Why others are not usable. */
  readonly unusable: readonly string[];
  /** Set if a snapshot proves that the log has lost entries. The peer must not start then. */
  readonly lost: string | undefined;
}

export type SnapshotStats = Omit<NodeMetrics["snapshots"], "loaded" | "sent" | "notSent">;

/** A snapshot that is being sent, and is not pruned until it is released. */
export interface PinnedSnapshot {
  readonly stored: StoredSnapshot;
  readonly release: () => void;
}

interface Save {
  /** Whether the state was captured. A caller that needs later entries then needs another save. */
  isCaptured: boolean;
  readonly done: Promise<number>;
}

export class NodeSnapshots implements ScheduledGroup {
  readonly #options: NodeSnapshotsOptions;
  /** Newest first. Invariant: the first is verified, and all reach at least the log's truncated index. */
  #stored: StoredSnapshot[] = [];
  #obsolete: string[] = [];
  readonly #pins = new Map<string, number>();
  #current: Save | undefined;
  #next: Promise<number> | undefined;
  #saved = 0;
  #failed = 0;
  #saveMs = 0;
  #isClosed = false;
  /** Bytes that had been applied when the newest snapshot was captured. */
  #bytesAtNewest = 0;

  constructor(options: NodeSnapshotsOptions) {
    this.#options = options;
  }

  get disk(): Disk {
    return this.#options.storage.disk;
  }

  /** Index of the newest snapshot; 0 if there is none. */
  get newestIndex(): number {
    return this.#stored[0]?.saved.index ?? 0;
  }

  /** Index of the oldest snapshot kept: the log is needed above it. 0 if there is none. */
  get oldestIndex(): number {
    return this.#stored.at(-1)?.saved.index ?? 0;
  }

  get stats(): SnapshotStats {
    const newest = this.#stored[0];
    return {
      saved: this.#saved,
      failed: this.#failed,
      saveMs: this.#saveMs,
      newestIndex: newest?.saved.index ?? 0,
      newestBytes: newest?.bytes ?? 0,
    };
  }

  /** Where they are, for messages. */
  get location(): string {
    return this.#options.storage.name;
  }

  get policy(): SnapshotPolicy {
    return this.#options.policy;
  }

  get isReady(): boolean {
    return this.#current === undefined && !this.#isClosed;
  }

  get newEntries(): number {
    return this.#options.progress.applied - this.newestIndex;
  }

  get newBytes(): number {
    return this.#options.progress.appliedBytes - this.#bytesAtNewest;
  }

  /** Opens the storage and finds the newest whole snapshot that the log continues from. */
  async open(log: GroupLog): Promise<OpenedSnapshots> {
    const { storage, groupId, peerId, logger } = this.#options;
    const { snapshots, damaged } = await storage.open({ groupId, peerId });
    const unusable: string[] = [];
    const markUnusable = (directory: string, why: string): void => {
      unusable.push(why);
      this.#obsolete.push(directory);
      logger.log("error", "a snapshot is not usable", { groupId, directory, why });
    };
    for (const { directory, error } of damaged) markUnusable(directory, error.message);
    for (const stored of snapshots) {
      const lost = describeLogLoss(stored, log);
      if (lost !== undefined) return { newest: undefined, unusable, lost };
      // A snapshot below the truncated index is useless. Only the newest usable one is verified.
      if (stored.saved.index < log.truncatedIndex) this.#obsolete.push(stored.directory);
      else {
        const why = this.#stored.length > 0 ? undefined : await this.#damage(stored);
        if (why === undefined) this.#stored.push(stored);
        else markUnusable(stored.directory, why);
      }
    }
    return { newest: this.#stored[0], unusable, lost: undefined };
  }

  filesOf({ directory, saved }: StoredSnapshot): SnapshotFiles {
    return snapshotFiles(this.disk, directory, saved.names);
  }

  /**
   * Saves a snapshot of at least what is applied now and resolves with its index; without a new one if nothing was
   * applied since the newest. Calls share one save where that is enough. Rejects with what the state machine or the
   * storage failed with, or SHUTTING_DOWN.
   */
  save(): Promise<number> {
    if (this.#isClosed) return Promise.reject(closing(this.#options.groupId));
    const current = this.#current;
    if (current === undefined) return this.#start();
    if (!current.isCaptured) return current.done;
    this.#next ??= current.done.then(
      () => this.#startNext(),
      () => this.#startNext(),
    );
    return this.#next;
  }

  /** Copies a snapshot from the leader into the storage, as the newest. Returns the copied files. */
  async adopt({ files, saved }: InstalledSnapshot, fromDisk: Disk): Promise<SnapshotFiles> {
    const { storage } = this.#options;
    const directory = await storage.begin();
    try {
      await copyFiles(saved.names, { disk: fromDisk, directory: files.directory }, { disk: this.disk, directory });
      const stored = await storage.commit(directory, saved);
      await this.#add(stored, this.#options.progress.appliedBytes);
      return this.filesOf(stored);
    } catch (error) {
      await this.#discard(directory);
      throw error;
    }
  }

  /** Pins the newest snapshot; undefined if there is none. */
  pin(): PinnedSnapshot | undefined {
    const stored = this.#stored[0];
    if (stored === undefined) return undefined;
    const { directory } = stored;
    this.#pins.set(directory, (this.#pins.get(directory) ?? 0) + 1);
    return {
      stored,
      release: () => {
        const count = (this.#pins.get(directory) ?? 0) - 1;
        if (count > 0) this.#pins.set(directory, count);
        else {
          this.#pins.delete(directory);
          void this.#prune();
        }
      },
    };
  }

  /** Begins no further save. */
  close(): void {
    this.#isClosed = true;
  }

  /** Resolves when no save runs any more. */
  async settle(): Promise<void> {
    while (this.#current !== undefined || this.#next !== undefined) {
      await (this.#next ?? this.#current?.done)?.catch(() => undefined);
    }
  }

  /** Removes everything. */
  async discardAll(): Promise<void> {
    const all = [...this.#stored.map(({ directory }) => directory), ...this.#obsolete];
    this.#stored = [];
    this.#obsolete = [];
    for (const directory of all) await this.#discard(directory);
  }

  #startNext(): Promise<number> {
    this.#next = undefined;
    return this.save();
  }

  #start(): Promise<number> {
    const done = this.#save();
    const save: Save = { isCaptured: false, done };
    this.#current = save;
    const end = (): void => {
      this.#current = undefined;
    };
    done.then(end, end);
    return done;
  }

  async #save(): Promise<number> {
    const { storage, groupId, logger } = this.#options;
    let directory: string | undefined;
    try {
      const created = (directory = await storage.begin());
      const isNew = await this.#saveBetweenBatches(created);
      if (!isNew) await this.#discard(created);
      return this.newestIndex;
    } catch (thrown) {
      if (directory !== undefined) await this.#discard(directory);
      const error = writeError(`group ${groupId}: saving a snapshot`, thrown);
      if (error.code !== "SHUTTING_DOWN") {
        this.#failed++;
        logger.log("error", "saving a snapshot failed", { groupId, code: error.code, why: error.message });
      }
      throw error;
    }
  }

  /**
   * Saves between two apply batches, once a save slot is free. Resolves with false if there is nothing new to save.
   */
  #saveBetweenBatches(directory: string): Promise<boolean> {
    const { groupId, slots } = this.#options;
    return new Promise((resolve, reject) => {
      let isRetry = false;
      const begin = (position: SnapshotPosition): Promise<unknown> | undefined => {
        const isNew = position.index > this.newestIndex;
        // Take the slot last, so that a stuck state machine cannot keep it from other groups.
        const release = isNew ? slots.acquireOrRetry(retry, isRetry) : undefined;
        if (isNew && release === undefined) return undefined;
        if (this.#current !== undefined) this.#current.isCaptured = true;
        if (!isNew) {
          resolve(false);
          return undefined;
        }
        const { written, stored } = this.#write(directory, position);
        stored.finally(release).then(() => resolve(true), reject);
        return written;
      };
      const cancel = (): void => reject(closing(groupId));
      const wait = (): void => this.#options.betweenBatches({ begin, cancel });
      const retry = (): void => {
        isRetry = true;
        wait();
      };
      wait();
    });
  }

  /** Has the state machine write its current state, and stores that as a snapshot. */
  #write(directory: string, position: SnapshotPosition): { written: Promise<unknown>; stored: Promise<void> } {
    const { stateMachine, storage, progress, nowMs, groupId } = this.#options;
    const startMs = nowMs();
    const bytes = progress.appliedBytes;
    const write = async () => stateMachine.onSnapshotSave?.(directory, snapshotWriter(this.disk, directory, position));
    const written = write();
    const stored = written.then(async (saved) => {
      if (saved?.index !== position.index) {
        const what = `group ${groupId}: onSnapshotSave returned index ${saved?.index ?? 0}, not ${position.index}`;
        throw new RheaError("INTERNAL", `${what}: return writer.saved()`);
      }
      await this.#add(await storage.commit(directory, saved), bytes);
      this.#saved++;
      this.#saveMs += nowMs() - startMs;
    });
    return { written, stored };
  }

  /** Adds a stored snapshot and prunes those that it supersedes. */
  async #add(stored: StoredSnapshot, appliedBytes: number): Promise<void> {
    if (stored.saved.index <= this.newestIndex) {
      // A snapshot of the leader came while this one was written.
      await this.#discard(stored.directory);
      return;
    }
    this.#stored.unshift(stored);
    this.#bytesAtNewest = appliedBytes;
    await this.#prune();
    this.#options.onStored();
  }

  /**
   * Removes what is not kept any more, and what is damaged once there is a newer one. A crash half-way leaves more than
   * needed, never less.
   */
  async #prune(): Promise<void> {
    const isSurplus = ({ directory }: StoredSnapshot, at: number): boolean =>
      at >= this.#options.keep && !this.#pins.has(directory);
    const surplus = this.#stored.filter(isSurplus).map(({ directory }) => directory);
    this.#stored = this.#stored.filter((stored, at) => !isSurplus(stored, at));
    const gone = [...surplus, ...this.#obsolete];
    this.#obsolete = [];
    for (const directory of gone) await this.#discard(directory);
  }

  async #discard(directory: string): Promise<void> {
    const { storage, logger, groupId } = this.#options;
    try {
      await storage.remove(directory);
    } catch (error) {
      const why = RheaError.from(error).message;
      logger.log("warn", "cannot remove a snapshot", { groupId, directory, why });
    }
  }

  async #damage(stored: StoredSnapshot): Promise<string | undefined> {
    try {
      await this.#options.storage.verify(stored);
      return undefined;
    } catch (error) {
      return RheaError.from(error).message;
    }
  }
}

/** Describes the entries that the log has lost, if this snapshot proves a loss. */
function describeLogLoss({ directory, saved: { index, term } }: StoredSnapshot, log: GroupLog): string | undefined {
  const { truncatedIndex, lastIndex } = log;
  if (index < truncatedIndex) return undefined;
  if (index > lastIndex) return `the snapshot ${directory} reaches ${index}, but the log only ${lastIndex}`;
  const found = log.term(index);
  return found === term ? undefined : `entry ${index} is of term ${term} in ${directory}, of term ${found} in the log`;
}
