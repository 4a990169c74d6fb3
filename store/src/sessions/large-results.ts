/**
 * A short-lived, process-local cache of command results that are too large for the replicated session table. Every
 * replica fills it at apply, so a new leader can respond to retries. A retry whose result is lost is still not applied
 * twice.
 */
import { EMPTY_BYTES, SLAB_BYTES, retainedCopy, toLatin1, type Clock } from "@rhea/common";
import type { Command } from "@rhea/proto";

const MAX_BYTES = 32 << 20;
/** Twice the default timeout of a client call. */
const KEEP_MS = 20_000;

type Identity = Pick<Command, "clientId" | "seq"> & Partial<Pick<Command, "idempotency">>;

/** Two regions may each have applied another request with one idempotency key. */
const keyOf = ({ clientId, seq, idempotency }: Identity, user: number): string =>
  `${toLatin1(clientId)}${seq}/${user}/${toLatin1(idempotency?.fingerprint ?? EMPTY_BYTES)}`;
/** A short result may pin a whole slab. */
const weightOf = (result: Uint8Array): number => Math.max(result.length, SLAB_BYTES);

export class LargeResults {
  readonly #clock: Clock;
  /** Oldest first. */
  readonly #results = new Map<string, { readonly result: Uint8Array; readonly untilMs: number }>();
  #bytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get(command: Identity, user: number): Uint8Array | undefined {
    return this.#results.get(keyOf(command, user))?.result;
  }

  put(command: Identity, user: number, result: Uint8Array): void {
    const key = keyOf(command, user);
    if (this.#results.has(key)) return;
    const own = result.buffer.byteLength > weightOf(result) ? retainedCopy(result) : result;
    this.#results.set(key, { result: own, untilMs: this.#clock.monotonicMs() + KEEP_MS });
    this.#bytes += weightOf(result);
    if (this.#bytes > MAX_BYTES) this.trim();
  }

  /** Evicts results beyond the age or size limit. */
  trim(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [key, { result, untilMs }] of this.#results) {
      if (this.#bytes <= MAX_BYTES && nowMs < untilMs) return;
      this.#results.delete(key);
      this.#bytes -= weightOf(result);
    }
  }
}
