/**
 * Applies a write window to a native stream: while other tenants are active, its writes start in batches, each when the
 * last has been answered.
 *
 * This keeps one stream from filling the raft log ahead of other tenants. The window blocks nothing itself: the stream
 * must stop starting operations while `isFull`, and resume at `onOpen`.
 */
import type { Environment, TimerHandle } from "@rhea/common";
import { WriteWindow, type Tenant } from "@rhea/common/admission";

/**
 * So that an unavailable region does not block the stream. If it were shorter, batches would pile up whenever the store
 * is briefly slow.
 */
const MAX_WAIT_MS = 50;

export class StreamWindow {
  readonly #tenant: Pick<Tenant, "hasNeighbours" | "weight">;
  readonly #env: Pick<Environment, "clock" | "scheduler">;
  readonly #onOpen: () => void;
  readonly #window = new WriteWindow();
  /** The ids of the batch's unanswered writes. */
  #writes = new Set<number>();
  #filledAtMs = 0;
  /** Runs while the window is full. */
  #timer: TimerHandle | undefined;

  constructor(
    tenant: Pick<Tenant, "hasNeighbours" | "weight">,
    env: Pick<Environment, "clock" | "scheduler">,
    onOpen: () => void,
  ) {
    this.#tenant = tenant;
    this.#env = env;
    this.#onOpen = onOpen;
  }

  get isFull(): boolean {
    return this.#timer !== undefined;
  }

  /** `queued`: an estimate of the writes that wait behind this one. */
  onWrite(id: number, queued: number): void {
    const { hasNeighbours, weight } = this.#tenant;
    if (!hasNeighbours || this.#writes.add(id).size < this.#window.size(queued, weight)) return;
    this.#filledAtMs = this.#env.clock.monotonicMs();
    this.#timer ??= this.#env.scheduler.setTimer(MAX_WAIT_MS, this.#open);
  }

  onAnswered(id: number): void {
    if (this.#writes.delete(id) && this.#writes.size === 0 && this.isFull) this.#open();
  }

  readonly #open = (): void => {
    this.#window.onApplied(this.#filledAtMs, this.#env.clock.monotonicMs());
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#writes = new Set();
    this.#onOpen();
  };
}
