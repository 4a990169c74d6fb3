/** Shares the event loop among clients' streams: little work is done at once, much of it in turns with the others, and with raft in between. */
import type { Clock, Scheduler } from "@rhea/common";

/** Ms of a turn for work that has just come, and for work that had to wait. */
const FRESH_MS = 4;
const LINE_MS = 1;

/** Who has work. */
export interface Worker {
  /** Does one small piece. False: there is none, or none that can be done now; it offers itself again then. */
  step(): boolean;
  /** Its steps have just taken so long, which is more than a little. */
  onWorked(ms: number): void;
}

export class FairTurns {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  /** Who came when the turn's time was used up goes before who has had some. */
  readonly #unserved = new Set<Worker>();
  readonly #line = new Set<Worker>();
  #running: Worker | undefined;
  #freshMs = 0;
  #isScheduled = false;

  constructor({ clock, scheduler }: { readonly clock: Clock; readonly scheduler: Scheduler }) {
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  /** Has the worker's steps done, now or in its turn. */
  offer(worker: Worker): void {
    if (worker === this.#running || this.#line.has(worker) || this.#unserved.has(worker)) return;
    if (this.#running !== undefined || this.#freshMs >= FRESH_MS) this.#unserved.add(worker);
    else this.#freshMs += this.#run(worker, FRESH_MS - this.#freshMs);
    this.#schedule();
  }

  /** Returns the time that it took. */
  #run(worker: Worker, forMs: number): number {
    const beganMs = this.#clock.monotonicMs();
    let tookMs = 0;
    this.#running = worker;
    while (tookMs < forMs && worker.step()) tookMs = this.#clock.monotonicMs() - beganMs;
    this.#running = undefined;
    if (tookMs >= LINE_MS) worker.onWorked(tookMs);
    if (tookMs >= forMs) this.#line.add(worker);
    return tookMs;
  }

  /** A store with little to do adds its times up over many turns, and saves itself a callback in each. */
  #schedule(): void {
    if (this.#isScheduled || (this.#freshMs < FRESH_MS / 4 && this.#unserved.size + this.#line.size === 0)) return;
    this.#isScheduled = true;
    this.#scheduler.nextTurn(() => {
      this.#freshMs = 0;
      this.#serve(this.#unserved, FRESH_MS);
      this.#serve(this.#line, LINE_MS);
      this.#isScheduled = false;
      this.#schedule();
    });
  }

  #serve(workers: Set<Worker>, forMs: number): void {
    let leftMs = forMs;
    for (const worker of workers) {
      if (leftMs <= 0) return;
      workers.delete(worker);
      leftMs -= this.#run(worker, LINE_MS);
    }
  }
}
