/**
 * The write window of a native stream. Each replica replicates and applies a batch without a pause, so while other tenants are active, a stream's writes
 * start in small batches, each when the last has been answered.
 */
import type { Scheduler, TimerHandle } from "@rhea/common";
import type { Tenant } from "@rhea/common/admission";

/** About the work of a keyspace's write window, whose writes cost more. */
const MIN_WRITES = 48;
/** A deep queue gets larger batches, which are cheaper per write. */
const QUEUED_RATIO = 1 / 8;
/** So that a slow network or an unavailable region does not block the stream. */
const MAX_WAIT_MS = 20;

export class StreamWindow {
  readonly #tenant: Pick<Tenant, "hasNeighbours" | "weight">;
  readonly #scheduler: Scheduler;
  readonly #onOpen: () => void;
  #writes = 0;
  /** Runs while the window is full. */
  #timer: TimerHandle | undefined;

  constructor(tenant: Pick<Tenant, "hasNeighbours" | "weight">, scheduler: Scheduler, onOpen: () => void) {
    this.#tenant = tenant;
    this.#scheduler = scheduler;
    this.#onOpen = onOpen;
  }

  get isFull(): boolean {
    return this.#timer !== undefined;
  }

  /** `queued`: an estimate of the writes that wait behind this one. */
  onWrite(queued: number): void {
    const { hasNeighbours, weight } = this.#tenant;
    if (hasNeighbours && ++this.#writes >= weight * Math.max(MIN_WRITES, QUEUED_RATIO * queued))
      this.#timer ??= this.#scheduler.setTimer(MAX_WAIT_MS, this.#open);
  }

  /** Any operation counts, which can only open the window early. */
  onAnswered(): void {
    if (this.#writes > 0 && --this.#writes === 0 && this.isFull) this.#open();
  }

  readonly #open = (): void => {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#writes = 0;
    this.#onOpen();
  };
}
