/**
 * Staged snapshots on disk: one directory per transfer below the snapshot directory, `files/` with the state machine's
 * files and a manifest beside them. What a crash leaves behind goes at the next start, unless the log says that it is
 * being installed.
 */
import { readWholeFile, replaceFile, RheaError, type Disk } from "@rhea/common";
import { decodeManifest, encodeManifest } from "../../snapshot/manifest.js";
import { snapshotFiles } from "../../snapshot/snapshot-files.js";
import type { SavedSnapshot } from "../api.js";
import type { InstalledSnapshot } from "../apply.js";

const MANIFEST_VERSION = 1;
/** Bytes that staged snapshots leave free on their volume. */
const SPARE_BYTES = 16 * 1024 * 1024;
/**
 * A snapshot needs this multiple of its size on disk: for the staged files, and for the log and tables of the engine
 * that loads it.
 */
const COPIES = 3;
const MANIFEST_NAME = "manifest.json";

interface Manifest extends SavedSnapshot {
  readonly version: number;
}

/** Where the snapshots of one process are staged. */
export class SnapshotStaging {
  readonly disk: Disk;
  readonly #directory: string;
  readonly #incarnation: number;
  /** Disk space reserved for each incoming snapshot, in bytes. */
  readonly #reservations = new Map<string, number>();
  #lastNumber = 0;

  constructor(disk: Disk, directory: string, incarnation: number) {
    this.disk = disk;
    this.#directory = directory;
    this.#incarnation = incarnation;
  }

  /**
   * Makes an empty staging directory for an incoming snapshot of the given size, and returns its name.
   * @throws RheaError DISK_FULL if it would not leave some space, with all others that are in progress
   */
  async receive(bytes: number): Promise<string> {
    const name = this.#nextName("receive");
    this.#reservations.set(name, COPIES * bytes);
    try {
      await this.#requireSpace(name, bytes);
      await this.#make(name);
      return name;
    } catch (error) {
      this.#reservations.delete(name);
      throw error;
    }
  }

  /** Makes an empty staging directory for a snapshot that is to be sent, and returns its name. */
  async send(): Promise<string> {
    const name = this.#nextName("send");
    await this.#make(name);
    return name;
  }

  /** The place of the state machine's files. */
  filesOf(name: string): string {
    return `${this.#path(name)}/files`;
  }

  /**
   * Makes a received snapshot durable by syncing its directory and manifest. The files' contents are already synced.
   */
  async seal(name: string, saved: SavedSnapshot): Promise<InstalledSnapshot> {
    const { index, term, confState, peers, names } = saved;
    const manifest: Manifest = { version: MANIFEST_VERSION, index, term, confState, peers, names };
    await this.disk.syncDir(this.filesOf(name));
    await replaceFile(this.disk, this.#path(name), MANIFEST_NAME, encodeManifest(manifest));
    await this.disk.syncDir(this.#directory);
    const reservation = this.#reservations.get(name);
    // its files are written
    if (reservation !== undefined) this.#reservations.set(name, (reservation * (COPIES - 1)) / COPIES);
    return { staging: name, files: snapshotFiles(this.disk, this.filesOf(name), names), saved };
  }

  /**
   * Reads a sealed snapshot back.
   * @throws RheaError CORRUPTION when the manifest is damaged, VERSION_UNSUPPORTED when it is of a later form.
   */
  async open(name: string): Promise<InstalledSnapshot> {
    const path = `${this.#path(name)}/${MANIFEST_NAME}`;
    const manifest = decodeManifest(path, await readWholeFile(this.disk, path), MANIFEST_VERSION) as Manifest;
    const { index, term, confState, peers, names } = manifest;
    const files = snapshotFiles(this.disk, this.filesOf(name), names);
    return { staging: name, files, saved: { index, term, confState, peers, names } };
  }

  async remove(name: string): Promise<void> {
    try {
      await this.disk.removeTree(this.#path(name));
    } finally {
      this.#reservations.delete(name);
    }
  }

  /** Removes what earlier starts left behind, except what is being installed. */
  async clean(keep: ReadonlySet<string>): Promise<void> {
    await this.disk.mkdir(this.#directory);
    for (const name of await this.disk.list(this.#directory)) {
      const isOurs = /^(?:send|receive)-\d+-\d+$/.test(name);
      const isPresent = name.split("-")[1] === String(this.#incarnation);
      if (isOurs && !isPresent && !keep.has(name)) await this.remove(name);
    }
  }

  async #requireSpace(name: string, bytes: number): Promise<void> {
    // Sum before awaiting, so that the first of two concurrent snapshots succeeds if only one fits.
    let reserved = 0;
    for (const reservation of this.#reservations.values()) reserved += reservation;
    await this.disk.mkdir(this.#directory);
    const { freeBytes } = await this.disk.space(this.#directory);
    if (freeBytes >= reserved + SPARE_BYTES) return;
    const what = `a snapshot of ${bytes} bytes does not fit into ${this.#path(name)}`;
    const why = `${reserved} may be written for it and others, ${SPARE_BYTES} must stay free`;
    throw new RheaError("DISK_FULL", `${what}: ${freeBytes} bytes are free, ${why}`);
  }

  /**
   * The log's `install` record stores the name, and a pending install needs that directory after a restart. The
   * incarnation keeps the next start from reusing the name, which would erase those files.
   */
  #nextName(purpose: "send" | "receive"): string {
    return `${purpose}-${this.#incarnation}-${++this.#lastNumber}`;
  }

  async #make(name: string): Promise<void> {
    await this.disk.removeTree(this.#path(name));
    await this.disk.mkdir(this.filesOf(name));
  }

  #path(name: string): string {
    return `${this.#directory}/${name}`;
  }
}
