/**
 * Stops an embedded store as a crash would, without ending the application's process. After a failed fsync or a broken
 * invariant the store must not write or send anything, which rules out a graceful close. So all of its timers and I/O
 * go through this switch (`killable-env.ts`). After `kill`, no timer fires, no I/O starts or completes, and open
 * resources are released.
 */
import { RheaError, type Scheduler } from "@rhea/common";

/** `kill` releases connections at once, and files and engines after their pending I/O has ended. */
type ResourceKind = "connection" | "storage";

export class KillSwitch {
  /** Runs nothing after `kill`. */
  readonly scheduler: Scheduler;
  readonly #held: Record<ResourceKind, Set<() => unknown>> = { connection: new Set(), storage: new Set() };
  /** Guarded I/O that has started and not ended. It cannot rise after `kill`. */
  #pending = 0;
  #onIdle: (() => void) | undefined;
  #isKilled = false;
  #releasing: Promise<RheaError[]> | undefined;

  /** `onThrown` receives exceptions from scheduled callbacks, which would otherwise end the process. */
  constructor(scheduler: Scheduler, onThrown: (error: RheaError) => void) {
    const call = (run: () => void): void => {
      try {
        if (!this.#isKilled) run();
      } catch (thrown) {
        onThrown(RheaError.from(thrown));
      }
    };
    this.scheduler = {
      nextTurn: (run) => scheduler.nextTurn(() => call(run)),
      setTimer: (delayMs, run) => {
        if (this.#isKilled) return { cancel: () => undefined };
        const timer = scheduler.setTimer(delayMs, () => {
          unregister();
          call(run);
        });
        // A timer of hours would keep the whole store in memory.
        const unregister = this.register("connection", () => timer.cancel());
        const cancel = (): void => {
          unregister();
          timer.cancel();
        };
        return { cancel };
      },
    };
  }

  get isKilled(): boolean {
    return this.#isKilled;
  }

  /** Runs I/O. After `kill` the promise never settles, because an unhandled rejection would end the process. */
  guard<T>(start: () => Promise<T>): Promise<T> {
    return new Promise((resolve) => {
      if (this.#isKilled) return;
      const running = start();
      this.#pending++;
      const end = (): void => {
        if (!this.#isKilled) resolve(running);
        if (--this.#pending === 0) this.#onIdle?.();
      };
      running.then(end, end);
    });
  }

  /** Registers a resource to release on `kill`. Returns a function that unregisters it. */
  register(kind: ResourceKind, release: () => unknown): () => void {
    this.#held[kind].add(release);
    return () => void this.#held[kind].delete(release);
  }

  /** Takes effect at once. Resolves when all is released, with the errors of doing so. Idempotent. */
  kill(): Promise<RheaError[]> {
    this.#isKilled = true;
    return (this.#releasing ??= this.#releaseAll());
  }

  async #releaseAll(): Promise<RheaError[]> {
    const errors = await this.#release("connection");
    if (this.#pending > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    // Connections are released again, because pending I/O, such as a `listen`, may have registered more.
    return [...errors, ...(await this.#release("connection")), ...(await this.#release("storage"))];
  }

  async #release(kind: ResourceKind): Promise<RheaError[]> {
    const releases = [...this.#held[kind]];
    this.#held[kind].clear();
    const outcomes = await Promise.allSettled(releases.map(async (release) => await release()));
    return outcomes.flatMap((outcome) => (outcome.status === "rejected" ? RheaError.from(outcome.reason) : []));
  }
}
