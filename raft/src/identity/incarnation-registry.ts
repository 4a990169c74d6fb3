/**
 * The incarnation registry: a durable record of the newest boot and log position seen of every other store. Handshakes
 * are checked against it, so a rolled-back disk is detected even after all processes have restarted. A `Life` is one
 * boot: an incarnation and its nonce. See docs/internals/store-identity.md.
 */
import { RheaError, readWholeFile, replaceFile, lostStore, type Disk } from "@rhea/common";
import { bootMark, hasOtherUuid, isOfAnotherDisk, logEndAfter, type Life } from "./boots.js";
import { encodeChecksummedJson, decodeChecksummedJson } from "./checksummed-json.js";

const FILE = "lives.json";
const VERSION = 1;
/** No real process restarts this often, so a handshake with a higher incarnation is invalid. */
export const MAX_INCARNATION = 2 ** 32;
/** Recorded for a store that was declared lost. No handshake can name it. */
const BANNED: Life = { incarnation: 2 * MAX_INCARNATION, bootNonce: new Uint8Array(0) };

/** The newest durable log frame (write batch) that a store reported, and the boot that reported it. */
interface ReportedLog {
  readonly incarnation: number;
  readonly frame: number;
  /** Mark of the boot, in hex; undefined: written down by a version that had one boot for each incarnation. */
  readonly boot: string | undefined;
}

/**
 * Why this disk needs more confirmations at startup than those of PD (the placement driver) and any one store. It is
 * stored as JSON, so the field names must not change.
 */
export interface ConfirmationRequirements {
  /** Whether its files are copies. The originals may have kept running for any time. */
  readonly isCopy: boolean;
  /**
   * The only stores that know how far the log got, because PD was unreachable when it was last written. Empty if PD
   * knows.
   */
  readonly witnesses: readonly number[];
  /** The witnesses of later starts that ran some groups while others still waited for the first witnesses. */
  readonly later?: readonly (readonly number[])[];
}

/** An original disk that reported to PD until its process ended. */
export const NO_REQUIREMENTS: ConfirmationRequirements = { isCopy: false, witnesses: [] };

/** At least one store of each set must confirm the disk. */
export function requiredStoreSets({ witnesses, later = [] }: ConfirmationRequirements): (readonly number[])[] {
  return [witnesses, ...later].filter((set) => set.length > 0);
}

/** Where an incarnation registry is stored. */
export interface IncarnationRegistryOptions {
  /** The disk that holds the directory. */
  readonly disk: Disk;
  /** The log's directory, so that the registry shares a volume with the votes. */
  readonly directory: string;
  /** Called if the registry cannot be written. The process must stop, as after any failed write. */
  readonly onFailed: (error: RheaError) => void;
}

/** The incarnation registry: the newest known boot of each store, by store id. */
export class IncarnationRegistry {
  readonly #location: IncarnationRegistryOptions | undefined;
  readonly #newest = new Map<number, Life>();
  readonly #logs = new Map<number, ReportedLog>();
  #hasUnsavedLogs = false;
  #hasBirthTime = false;
  #requirements = NO_REQUIREMENTS;
  #nextRequirements = NO_REQUIREMENTS;
  /** Stores whose newest boot is not durable yet. */
  readonly #unsaved = new Set<number>();
  #writing: Promise<void> = Promise.resolve();
  #queued: Promise<void> | undefined;

  private constructor(place: IncarnationRegistryOptions | undefined) {
    this.#location = place;
  }

  /** Creates a registry that is not persisted. */
  static inMemory(): IncarnationRegistry {
    return new IncarnationRegistry(undefined);
  }

  /** Opens a directory's registry, which is empty if there is no file. Throws CORRUPTION, VERSION_UNSUPPORTED. */
  static async open(place: IncarnationRegistryOptions): Promise<IncarnationRegistry> {
    const path = `${place.directory}/${FILE}`;
    const registry = new IncarnationRegistry(place);
    const file = await place.disk.stat(path);
    if (file === undefined) return registry;
    const { lives, bornMs, doubt = NO_REQUIREMENTS } = decode(path, await readWholeFile(place.disk, path));
    const isCopy = doubt.isCopy || (bornMs !== undefined && bornMs !== file.bornMs);
    registry.#hasBirthTime = bornMs !== undefined;
    registry.#requirements = registry.#nextRequirements = { ...doubt, isCopy };
    for (const [id, incarnation, nonce, reportedIn, frame, boot] of lives) {
      registry.#newest.set(id, { incarnation, bootNonce: Buffer.from(nonce, "hex") });
      if (reportedIn !== undefined && frame !== undefined)
        registry.#logs.set(id, { incarnation: reportedIn, frame, boot });
    }
    return registry;
  }

  /** The extra confirmations that this disk needs. They carry over restarts until they are cleared. */
  get requirements(): ConfirmationRequirements {
    return this.#requirements;
  }

  /** Ensures that the file exists and contains its own creation time, which exposes a copy. `isForced` replaces it. */
  stamp({ isForced = false } = {}): void {
    if (isForced || !this.#hasBirthTime) void this.#save();
  }

  /** Called when the stale-disk check has finished. Persisted by the next {@link IncarnationRegistry.noteWitnesses}. */
  clearRequirements(): void {
    this.#requirements = NO_REQUIREMENTS;
  }

  /** Persists the stores that the next start must probe, in addition to those that this start still waits for. */
  noteWitnesses(witnesses: readonly number[]): void {
    const open = requiredStoreSets(this.#requirements);
    const isNew = witnesses.length > 0 && !open.some((set) => set.join() === witnesses.join());
    const [first = [], ...later] = isNew ? [...open, witnesses] : open;
    const next = { isCopy: this.#requirements.isCopy, witnesses: first, ...(later.length > 0 && { later }) };
    if (JSON.stringify(next) === JSON.stringify(this.#nextRequirements)) return;
    this.#nextRequirements = next;
    void this.#save();
  }

  /**
   * Records a store's boot. Returns STALE_IDENTITY if a newer incarnation is known, or a boot from another disk, or a
   * longer log from an earlier boot. The last catches a volume snapshot of a running store, which has the newest
   * incarnation but not the newest log. Wait for {@link IncarnationRegistry.whenDurable} before acting on that boot's
   * messages, or a rollback of its disk could go undetected after both stores restart.
   */
  meet(storeId: number, life: Life): RheaError | undefined {
    if (this.#newest.get(storeId)?.incarnation === BANNED.incarnation) {
      const advice = "replace it with an empty store";
      return lostStore("STALE_IDENTITY", `store ${storeId} was declared lost in a forced recovery`, { advice });
    }
    const { incarnation, bootNonce } = life;
    const reported = this.#logs.get(storeId);
    const logEnd = reported === undefined ? 0 : logEndAfter(life, reported);
    if (reported !== undefined && logEnd > 0 && isEarlier(reported, life) && logEnd <= reported.frame) {
      const log = `a log that ends before frame ${logEnd} after ${reported.frame} was durable`;
      return stale(storeId, `${log}: its disk is stale`);
    }
    const known = this.#newest.get(storeId);
    if (known !== undefined && incarnation < known.incarnation) {
      return stale(storeId, `incarnation ${incarnation} after ${known.incarnation} was seen: its disk is stale`);
    }
    if (known !== undefined && isOfAnotherDisk(life, known))
      return stale(storeId, `incarnation ${known.incarnation} from two boots: its disk is stale, or a copy`);
    if (known !== undefined && hasOtherUuid(life, known))
      return stale(storeId, "another disk than before: it has started empty since");
    if (known !== undefined && this.isNewest(storeId, life)) return undefined;
    this.#newest.set(storeId, { incarnation, bootNonce: Uint8Array.from(bootNonce) });
    if (this.#location === undefined) return undefined;
    this.#unsaved.add(storeId);
    void this.#save();
    return undefined;
  }

  /** Whether this boot, which was recorded earlier, is still the store's newest. */
  isNewest(storeId: number, { incarnation, bootNonce }: Life): boolean {
    const known = this.#newest.get(storeId);
    return (
      known === undefined || (known.incarnation === incarnation && Buffer.compare(known.bootNonce, bootNonce) === 0)
    );
  }

  /**
   * Resolves when the record of a store's newest boot is durable; undefined if it already is. Never settles if the disk
   * fails.
   */
  whenDurable(storeId: number): Promise<void> | undefined {
    return this.#unsaved.has(storeId) ? this.#waitUntilSaved(storeId) : undefined;
  }

  /** Records a store's newest durable log frame. Persisted by the next {@link IncarnationRegistry.keepLogs}. */
  hearOfLog(storeId: number, { incarnation, bootNonce }: Life, frame: number): void {
    const reported = this.#logs.get(storeId);
    if (reported !== undefined && (incarnation < reported.incarnation || frame <= reported.frame)) return;
    this.#logs.set(storeId, { incarnation, frame, boot: bootMark(bootNonce) });
    this.#hasUnsavedLogs = true;
  }

  /** Persists reported log positions, if any have changed. Call it every few seconds. */
  keepLogs(): void {
    if (this.#hasUnsavedLogs && this.#location !== undefined) void this.#save();
  }

  /** Forgets a store, so that it may rejoin with an empty disk. */
  forget(storeId: number): void {
    this.#logs.delete(storeId);
    if (this.#newest.delete(storeId) && this.#location !== undefined) void this.#save();
  }

  /**
   * After a forced recovery: accepts this disk and those of all other stores as they are, but rejects the `lost` stores
   * permanently. Resolves when that is durable. No host may be using the directory's registry.
   */
  resetAfterRecovery(lost: readonly number[]): Promise<void> {
    for (const [id, { incarnation }] of this.#newest) if (incarnation !== BANNED.incarnation) this.#newest.delete(id);
    for (const id of lost) this.#newest.set(id, BANNED);
    this.#logs.clear();
    this.#requirements = this.#nextRequirements = NO_REQUIREMENTS;
    return this.#save();
  }

  /** Resolves when no write is left. Never settles if the disk fails. */
  flush(): Promise<void> {
    return this.#queued ?? this.#writing;
  }

  async #waitUntilSaved(storeId: number): Promise<void> {
    while (this.#unsaved.has(storeId)) await (this.#queued ?? this.#writing);
  }

  /** Writes the file. Changes that arrive during a write share the next one. */
  #save(): Promise<void> {
    this.#queued ??= this.#writing.then(() => {
      this.#queued = undefined;
      return (this.#writing = this.#write());
    });
    return this.#queued;
  }

  async #write(): Promise<void> {
    const place = this.#location;
    if (place === undefined) return;
    const saved = [...this.#unsaved];
    const written = new Map(this.#newest);
    this.#hasUnsavedLogs = false;
    const content = { version: VERSION, lives: rowsOf(written, this.#logs), doubt: this.#nextRequirements };
    try {
      await replaceFile(place.disk, place.directory, FILE, (file) =>
        encodeChecksummedJson({ ...content, bornMs: file?.bornMs }),
      );
    } catch (cause) {
      const { message } = RheaError.from(cause);
      const file = `${place.directory}/${FILE}`;
      place.onFailed(new RheaError("DISK_FAILED", `${file}: ${message}`, { cause, details: { file } }));
      await new Promise<never>(() => undefined); // nothing may depend on an unrecorded boot
    }
    for (const storeId of saved) {
      if (written.get(storeId) === this.#newest.get(storeId)) this.#unsaved.delete(storeId);
    }
  }
}

/** Whether the log position was reported by an earlier boot than this one. */
function isEarlier(reported: ReportedLog, { incarnation, bootNonce }: Life): boolean {
  if (reported.incarnation !== incarnation) return reported.incarnation < incarnation;
  return reported.boot !== undefined && reported.boot !== bootMark(bootNonce);
}

function stale(storeId: number, why: string): RheaError {
  const advice = "restore its latest disk, or replace the store under a new name";
  return lostStore("STALE_IDENTITY", `store ${storeId} comes with ${why}`, { advice });
}

/**
 * Store id, incarnation, boot nonce in hex; then, if a log position was reported: the incarnation, the frame, and the
 * boot's mark.
 */
type Row = [number, number, string, number?, number?, string?];

interface Content {
  readonly lives: readonly Row[];
  readonly doubt?: ConfirmationRequirements;
  /** The creation time of the file that this content was written to. A copy has a different one. */
  readonly bornMs?: number | undefined;
}

function rowsOf(newest: ReadonlyMap<number, Life>, logs: ReadonlyMap<number, ReportedLog>): Row[] {
  return [...newest].map(([id, { incarnation, bootNonce }]): Row => {
    const log = logs.get(id);
    const nonce = Buffer.from(bootNonce).toString("hex");
    if (log === undefined) return [id, incarnation, nonce];
    const { incarnation: reportedIn, frame, boot } = log;
    return boot === undefined
      ? [id, incarnation, nonce, reportedIn, frame]
      : [id, incarnation, nonce, reportedIn, frame, boot];
  });
}

function decode(path: string, bytes: Buffer): Content {
  const content = decodeChecksummedJson(path, bytes, VERSION);
  if (content !== undefined) return content as Content;
  throw lostStore("CORRUPTION", `${path}: the file is damaged`, { details: { file: path } });
}
