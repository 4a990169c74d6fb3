/**
 * Keeps ordinary clients out while PD reports a restore from backup. The flag is stored in the engine, so it is durable
 * before any restored row.
 */
import { RESTORE_GATE_KEY } from "../format/keys.js";
import { encodeJsonRecord } from "../format/region-record.js";
import type { Overlay } from "../overlay/overlay.js";

export class RestoreGate {
  readonly #overlay: Overlay;
  #isClosed: boolean;

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
    this.#isClosed = overlay.get(RESTORE_GATE_KEY) !== undefined;
  }

  /** Whether ordinary clients are refused. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  set(isClosed: boolean): void {
    if (isClosed === this.#isClosed) return;
    this.#isClosed = isClosed;
    this.#overlay.put(RESTORE_GATE_KEY, isClosed ? encodeJsonRecord({}) : undefined);
    // A flush fails only if the key-value engine does, which stops the process.
    this.#overlay.flush().catch(() => undefined);
  }
}
