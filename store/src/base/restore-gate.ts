/**
 * Keeps ordinary clients out while PD reports a restore from backup. The flag is stored in the engine, so it is durable
 * before any restored row. A cluster with a standby also keeps them out from its start until the primary check,
 * and one that has started from copied files until its counters are raised.
 */
import { PrimaryCheck } from "@rhea/proto";
import { PRIMARY_CHECK_KEY, RESTORE_GATE_KEY, SKIPPED_REVISIONS_KEY } from "../format/keys.js";
import { decodeJsonRecord, encodeJsonRecord } from "../format/region-record.js";
import type { Overlay } from "../overlay/overlay.js";

/** Revisions that were skipped after a start from copied files, without both ends. */
interface SkippedRevisions {
  readonly from: number;
  readonly to: number;
}

export class RestoreGate {
  /** Set once the regions are loaded. */
  copies: { readonly isRaising: boolean } | undefined;
  /** Of the restores that may write. Empty without a connection to PD, which may have superseded them. */
  restoreEpochs: readonly number[] = [];
  readonly #overlay: Overlay;
  #isClosed: boolean;
  #primaryCheck: PrimaryCheck;

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
    this.#isClosed = overlay.get(RESTORE_GATE_KEY) !== undefined;
    const hasStandby = overlay.get(PRIMARY_CHECK_KEY) !== undefined;
    this.#primaryCheck = hasStandby ? PrimaryCheck.CHECK_PENDING : PrimaryCheck.CHECK_NOT_NEEDED;
  }

  /** Whether ordinary clients are refused. */
  get isClosed(): boolean {
    return this.#isClosed || this.awaitsCheck || this.isRaisingCounters;
  }

  get isClosedByPd(): boolean {
    return this.#isClosed;
  }

  get isRaisingCounters(): boolean {
    return this.copies?.isRaising === true;
  }

  /** By these, the backup agent tells that its newest point has writes which the copies lack. */
  get skipped(): SkippedRevisions | undefined {
    const record = this.#overlay.get(SKIPPED_REVISIONS_KEY);
    return record && (decodeJsonRecord(record, "the record of skipped revisions") as SkippedRevisions);
  }

  /** Durable when it resolves. */
  noteSkipped({ from, to }: SkippedRevisions): Promise<void> {
    const known = this.skipped;
    const highest = { from: Math.max(from, known?.from ?? 0), to: Math.max(to, known?.to ?? 0) };
    this.#overlay.put(SKIPPED_REVISIONS_KEY, encodeJsonRecord(highest));
    return this.#overlay.flush();
  }

  /** For a restore or a forced recovery, by which an administrator has chosen the data. Durable when it resolves. */
  async forgetSkipped(): Promise<void> {
    if (this.skipped === undefined) return;
    this.#overlay.put(SKIPPED_REVISIONS_KEY, undefined);
    await this.#overlay.flush();
  }

  get awaitsCheck(): boolean {
    return this.#primaryCheck === PrimaryCheck.CHECK_PENDING;
  }

  get primaryCheck(): PrimaryCheck {
    return this.#primaryCheck;
  }

  setPrimaryCheck(check: PrimaryCheck): void {
    if (check === this.#primaryCheck) return;
    this.#primaryCheck = check;
    this.#store(PRIMARY_CHECK_KEY, check !== PrimaryCheck.CHECK_NOT_NEEDED);
  }

  set(isClosed: boolean): void {
    if (isClosed === this.#isClosed) return;
    this.#isClosed = isClosed;
    if (isClosed) this.forgetSkipped().catch(() => undefined);
    this.#store(RESTORE_GATE_KEY, isClosed);
  }

  #store(key: string, isPresent: boolean): void {
    this.#overlay.put(key, isPresent ? encodeJsonRecord({}) : undefined);
    // A flush fails only if the key-value engine does, which stops the process.
    this.#overlay.flush().catch(() => undefined);
  }
}
