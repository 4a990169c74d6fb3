/**
 * The newest life of every other process that this one has met, on disk: an older image of a disk is known by it even where everybody has
 * restarted. docs/internals/store-identity.md says what rests on it.
 */
import { RheaError, readWholeFile, replaceFile, type Disk } from "@rhea/common";
import { bootMark, isOfAnotherDisk, logEndAfter, type Life } from "./boots.js";
import { encodeChecksummedJson, decodeChecksummedJson } from "./checksummed-json.js";

const FILE = "lives.json";
const VERSION = 1;
/** Recorded for a store that was declared lost. No handshake may name so high an incarnation. */
const BANNED: Life = { incarnation: 2 ** 33, bootNonce: new Uint8Array(0) };

/** How far the log of a store was durable, as it said in this life of it. */
interface ReportedLog {
  readonly incarnation: number;
  readonly frame: number;
  /** Mark of the boot, in hex; undefined: written down by a version that had one boot for each incarnation. */
  readonly boot: string | undefined;
}

/** Why the word of PD and any one store is not enough for this disk. */
export interface Doubt {
  /** Its files are copies: nobody knows how long the originals went on. */
  readonly isCopy: boolean;
  /** When it was last written, PD was away and only these stores heard how far its log went. Empty: PD did. */
  readonly witnesses: readonly number[];
  /** Those of later starts, in which some groups took part and others still waited for the first. */
  readonly later?: readonly (readonly number[])[];
}

/** Of a disk that is the original, and that PD heard of to the end. */
export const NO_DOUBT: Doubt = { isCopy: false, witnesses: [] };

/** One store of each set has to answer. */
export function witnessSets({ witnesses, later = [] }: Doubt): (readonly number[])[] {
  return [witnesses, ...later].filter((set) => set.length > 0);
}

/** Where a book is kept. */
export interface LifeBookPlace {
  /** Where the directory is. */
  readonly disk: Disk;
  /** The log's directory, where the votes are that the lives belong to. */
  readonly directory: string;
  /** The book could not be written: the process must stop, as after any failed write. */
  readonly onFailed: (error: RheaError) => void;
}

/** Lives by store id. */
export class LifeBook {
  readonly #place: LifeBookPlace | undefined;
  readonly #newest = new Map<number, Life>();
  readonly #logs = new Map<number, ReportedLog>();
  #hasUnsavedLogs = false;
  #hasBirthTime = false;
  #doubt = NO_DOUBT;
  #doubtAtNextStart = NO_DOUBT;
  /** Stores whose newest life is not durable yet. */
  readonly #unsaved = new Set<number>();
  #writing: Promise<void> = Promise.resolve();
  #queued: Promise<void> | undefined;

  private constructor(place: LifeBookPlace | undefined) {
    this.#place = place;
  }

  /** A book that ends with the process. */
  static inMemory(): LifeBook {
    return new LifeBook(undefined);
  }

  /** Opens the book of a directory; none there: nobody was met. Throws CORRUPTION, VERSION_UNSUPPORTED. */
  static async open(place: LifeBookPlace): Promise<LifeBook> {
    const path = `${place.directory}/${FILE}`;
    const registry = new LifeBook(place);
    const file = await place.disk.stat(path);
    if (file === undefined) return registry;
    const { lives, bornMs, doubt = NO_DOUBT } = decode(path, await readWholeFile(place.disk, path));
    const isCopy = doubt.isCopy || (bornMs !== undefined && bornMs !== file.bornMs);
    registry.#hasBirthTime = bornMs !== undefined;
    registry.#doubt = registry.#doubtAtNextStart = { ...doubt, isCopy };
    for (const [id, incarnation, nonce, heardIn, frame, boot] of lives) {
      registry.#newest.set(id, { incarnation, bootNonce: Buffer.from(nonce, "hex") });
      if (heardIn !== undefined && frame !== undefined) registry.#logs.set(id, { incarnation: heardIn, frame, boot });
    }
    return registry;
  }

  /** As found at this start. It is handed on from start to start until {@link LifeBook.endDoubt}. */
  get doubt(): Doubt {
    return this.#doubt;
  }

  /** Sees to it that there is a file by which a copy shows, also where nobody has been met. */
  stamp(): void {
    if (!this.#hasBirthTime) void this.#save();
  }

  /** All groups take part. The disk says so with the next {@link LifeBook.noteWitnesses}. */
  endDoubt(): void {
    this.#doubt = NO_DOUBT;
  }

  /** Writes down whom the next start has to ask, beside those that this one is still in doubt about. */
  noteWitnesses(witnesses: readonly number[]): void {
    const open = witnessSets(this.#doubt);
    const isNew = witnesses.length > 0 && !open.some((set) => set.join() === witnesses.join());
    const [first = [], ...later] = isNew ? [...open, witnesses] : open;
    const next = { isCopy: this.#doubt.isCopy, witnesses: first, ...(later.length > 0 && { later }) };
    if (JSON.stringify(next) === JSON.stringify(this.#doubtAtNextStart)) return;
    this.#doubtAtNextStart = next;
    void this.#save();
  }

  /**
   * Takes note of a life. Gives STALE_IDENTITY if a newer one was met, another boot of the same one, or a longer log in an earlier one: an image that
   * was taken while the store ran has the newest incarnation, but not the newest log.
   */
  meet(storeId: number, life: Life): RheaError | undefined {
    if (this.#newest.get(storeId)?.incarnation === BANNED.incarnation) {
      const message = `store ${storeId} was declared lost in a forced recovery: replace it with an empty store`;
      return new RheaError("STALE_IDENTITY", message);
    }
    const { incarnation, bootNonce } = life;
    const heard = this.#logs.get(storeId);
    const logEnd = heard === undefined ? 0 : logEndAfter(life, heard);
    if (heard !== undefined && logEnd > 0 && isEarlier(heard, life) && logEnd <= heard.frame) {
      const log = `a log that ends before frame ${logEnd} after ${heard.frame} was durable`;
      return stale(storeId, `${log}: its disk is stale`);
    }
    const known = this.#newest.get(storeId);
    if (known !== undefined && incarnation < known.incarnation) {
      return stale(storeId, `incarnation ${incarnation} after ${known.incarnation} was seen: its disk is stale`);
    }
    if (known !== undefined && isOfAnotherDisk(life, known))
      return stale(storeId, `incarnation ${known.incarnation} from two boots: its disk is stale, or a copy`);
    if (known !== undefined && this.isNewest(storeId, life)) return undefined;
    this.#newest.set(storeId, { incarnation, bootNonce: Uint8Array.from(bootNonce) });
    if (this.#place === undefined) return undefined;
    this.#unsaved.add(storeId);
    void this.#save();
    return undefined;
  }

  /** Whether no newer life of a store was met than this one, which was. */
  isNewest(storeId: number, { incarnation, bootNonce }: Life): boolean {
    const known = this.#newest.get(storeId);
    return (
      known === undefined || (known.incarnation === incarnation && Buffer.compare(known.bootNonce, bootNonce) === 0)
    );
  }

  /** Resolves when the newest life of a store is durable; undefined if it is. Stays open if the disk fails. */
  whenDurable(storeId: number): Promise<void> | undefined {
    return this.#unsaved.has(storeId) ? this.#settle(storeId) : undefined;
  }

  /** Takes note of how far a store's log is durable; kept with the next {@link LifeBook.keepLogs}. */
  hearOfLog(storeId: number, { incarnation, bootNonce }: Life, frame: number): void {
    const heard = this.#logs.get(storeId);
    if (heard !== undefined && (incarnation < heard.incarnation || frame <= heard.frame)) return;
    this.#logs.set(storeId, { incarnation, frame, boot: bootMark(bootNonce) });
    this.#hasUnsavedLogs = true;
  }

  /** Writes down what was heard of logs, if there is news. For every some seconds. */
  keepLogs(): void {
    if (this.#hasUnsavedLogs && this.#place !== undefined) void this.#save();
  }

  /** Forgets the lives of a store that may begin anew, with an empty disk. */
  forget(storeId: number): void {
    this.#logs.delete(storeId);
    if (this.#newest.delete(storeId) && this.#place !== undefined) void this.#save();
  }

  /**
   * After a forced recovery: accepts this disk and those of all other stores as they are, but rejects the `lost` stores permanently.
   * Resolves when that is durable. No host may be using the directory's book.
   */
  resetAfterRecovery(lost: readonly number[]): Promise<void> {
    for (const [id, { incarnation }] of this.#newest) if (incarnation !== BANNED.incarnation) this.#newest.delete(id);
    for (const id of lost) this.#newest.set(id, BANNED);
    this.#logs.clear();
    this.#doubt = this.#doubtAtNextStart = NO_DOUBT;
    return this.#save();
  }

  async #settle(storeId: number): Promise<void> {
    while (this.#unsaved.has(storeId)) await (this.#queued ?? this.#writing);
  }

  /** Writes the book once for all that comes while it is being written. */
  #save(): Promise<void> {
    this.#queued ??= this.#writing.then(() => {
      this.#queued = undefined;
      return (this.#writing = this.#write());
    });
    return this.#queued;
  }

  async #write(): Promise<void> {
    const place = this.#place;
    if (place === undefined) return;
    const saved = [...this.#unsaved];
    const written = new Map(this.#newest);
    this.#hasUnsavedLogs = false;
    const content = { version: VERSION, lives: rowsOf(written, this.#logs), doubt: this.#doubtAtNextStart };
    try {
      await replaceFile(place.disk, place.directory, FILE, (file) =>
        encodeChecksummedJson({ ...content, bornMs: file?.bornMs }),
      );
    } catch (cause) {
      const { message } = RheaError.from(cause);
      const file = `${place.directory}/${FILE}`;
      place.onFailed(new RheaError("DISK_FAILED", `${file}: ${message}`, { cause, details: { file } }));
      await new Promise<never>(() => undefined); // nothing may rest on a life that is not noted
    }
    for (const storeId of saved) {
      if (written.get(storeId) === this.#newest.get(storeId)) this.#unsaved.delete(storeId);
    }
  }
}

/** Whether a log was heard of in an earlier start than this one. */
function isEarlier(heard: ReportedLog, { incarnation, bootNonce }: Life): boolean {
  if (heard.incarnation !== incarnation) return heard.incarnation < incarnation;
  return heard.boot !== undefined && heard.boot !== bootMark(bootNonce);
}

function stale(storeId: number, why: string): RheaError {
  const advice = "restore its latest disk, or replace the store under a new name";
  return new RheaError("STALE_IDENTITY", `store ${storeId} comes with ${why}; ${advice}`);
}

/** Store, incarnation, boot nonce in hex; then, where its log was heard of: in which incarnation, its newest durable frame, and the boot's mark. */
type Row = [number, number, string, number?, number?, string?];

interface Content {
  readonly lives: readonly Row[];
  readonly doubt?: Doubt;
  /** Of the very file that this was written to. */
  readonly bornMs?: number | undefined;
}

function rowsOf(newest: ReadonlyMap<number, Life>, logs: ReadonlyMap<number, ReportedLog>): Row[] {
  return [...newest].map(([id, { incarnation, bootNonce }]): Row => {
    const log = logs.get(id);
    const nonce = Buffer.from(bootNonce).toString("hex");
    if (log === undefined) return [id, incarnation, nonce];
    const { incarnation: heardIn, frame, boot } = log;
    return boot === undefined
      ? [id, incarnation, nonce, heardIn, frame]
      : [id, incarnation, nonce, heardIn, frame, boot];
  });
}

function decode(path: string, bytes: Buffer): Content {
  const content = decodeChecksummedJson(path, bytes, VERSION);
  if (content !== undefined) return content as Content;
  const advice = "this disk cannot be trusted, replace the store under a new name";
  throw new RheaError("CORRUPTION", `${path}: the file is damaged; ${advice}`, { details: { file: path } });
}
