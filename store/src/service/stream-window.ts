/**
 * Applies a write window to a native stream: while other tenants are active, its writes start in batches, each when the
 * last has been answered.
 *
 * This keeps one stream from filling the raft log ahead of other tenants. The window blocks nothing itself: the stream
 * must stop starting operations while `isFull`, and resume at `onOpen`.
 */
import type { Environment, TimerHandle } from "@rhea/common";
import { WriteWindow, type Tenant } from "@rhea/common/admission";
import { idInPack } from "@rhea/proto";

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
  /** The calls in each of the batch's unanswered writes, by id, and their sum. */
  #writes = new Map<number, number>();
  #calls = 0;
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

  /** `queued`: an estimate of the writes that wait behind this one. `calls`: more than 1 for a pack. */
  onWrite(id: number, queued: number, calls = 1): void {
    const { hasNeighbours, weight } = this.#tenant;
    if (!hasNeighbours) return;
    this.#writes.set(id, calls);
    if ((this.#calls += calls) < this.#window.size(queued, weight)) return;
    this.#filledAtMs = this.#env.clock.monotonicMs();
    this.#timer ??= this.#env.scheduler.setTimer(MAX_WAIT_MS, this.#open);
  }

  onUnpacked(id: number, calls: number): void {
    if (this.#writes.delete(id)) for (let at = 0; at < calls; at++) this.#writes.set(idInPack(id, at), 1);
  }

  onAnswered(id: number): void {
    this.#calls -= this.#writes.get(id) ?? 0;
    if (this.#writes.delete(id) && this.#writes.size === 0 && this.isFull) this.#open();
  }

  readonly #open = (): void => {
    this.#window.onApplied(this.#filledAtMs, this.#env.clock.monotonicMs());
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#writes = new Map();
    this.#calls = 0;
    this.#onOpen();
  };
}
