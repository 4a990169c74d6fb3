/**
 * Keeps ordinary clients out while PD reports a restore from backup. The flag is stored in the engine, so it is durable
 * before any restored row. A cluster with a standby also keeps them out from its start until the primary check.
 */
import { PrimaryCheck } from "@rhea/proto";
import { PRIMARY_CHECK_KEY, RESTORE_GATE_KEY } from "../format/keys.js";
import { encodeJsonRecord } from "../format/region-record.js";
import type { Overlay } from "../overlay/overlay.js";

export class RestoreGate {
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
    return this.#isClosed || this.awaitsCheck;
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
    this.#store(RESTORE_GATE_KEY, isClosed);
  }

  #store(key: string, isPresent: boolean): void {
    this.#overlay.put(key, isPresent ? encodeJsonRecord({}) : undefined);
    // A flush fails only if the key-value engine does, which stops the process.
    this.#overlay.flush().catch(() => undefined);
  }
}
