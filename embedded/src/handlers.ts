/**
 * Runs the application's handlers for the invocations that this node's replicas apply. Apply only appends to a queue,
 * so a handler that throws, hangs or calls the client cannot affect it.
 */
import { rateLimitedLogger, type Clock, type Logger, type Scheduler } from "@rhea/common";
import type { HandlerOutcome, Invocation, InvocationListener, MissedRange } from "@rhea/store";

/** The next handler starts after this long, even if the promise of the last has not settled. */
const HANDLER_MS = 10_000;
/** How long handlers run before the event loop gets a turn. */
const SLICE_MS = 5;
const MAX_QUEUED = { count: 10_000, bytes: 16 << 20 } as const;
export const ALL_KEYS: MissedRange = { start: undefined, end: undefined };

/** The application's callbacks. `Client` is passed to each of them. */
export interface Callbacks<Client> {
  readonly handlers?: Readonly<Record<string, (invocation: Invocation, kv: Client) => unknown>> | undefined;
  readonly onInvocationsMissed?: ((range: MissedRange, kv: Client) => unknown) | undefined;
}

interface Dependencies {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
}

interface Task<Client> {
  /** Undefined for `onInvocationsMissed`. */
  readonly handler: string | undefined;
  readonly bytes: number;
  readonly run: (kv: Client) => unknown;
}

export class HandlerQueue<Client> implements InvocationListener {
  /** Invocations since the start. */
  readonly counts: Record<HandlerOutcome, number> = { ok: 0, failed: 0, unknown: 0, dropped: 0 };
  readonly #handlers: ReadonlyMap<string, NonNullable<Callbacks<Client>["handlers"]>[string]>;
  readonly #onMissed: Callbacks<Client>["onInvocationsMissed"];
  readonly #env: Dependencies;
  #tasks: Task<Client>[] = [];
  #bytes = 0;
  #client: Client | undefined;
  #isRunning = false;
  #isClosed = false;
  /** Ends the wait for the running handler. */
  #stopWaiting: (() => void) | undefined;

  constructor({ handlers = {}, onInvocationsMissed }: Callbacks<Client>, env: Dependencies) {
    this.#handlers = new Map(Object.entries(handlers).map(([name, handler]) => [name, handler.bind(handlers)]));
    this.#onMissed = onInvocationsMissed;
    this.#env = { ...env, logger: rateLimitedLogger(env.logger, env.clock) };
  }

  /** Starts to run handlers. Invocations that were replayed while the store opened have waited for this. */
  start(client: Client): void {
    this.#client = client;
    this.#schedule();
  }

  /** Discards the queue. A running handler is not awaited, because it may be the one that closes the node. */
  close(): void {
    this.#isClosed = true;
    this.#tasks = [];
    this.#stopWaiting?.();
  }

  onInvoked(invocation: Invocation): void {
    const { name, key, args } = invocation;
    const handler = this.#handlers.get(name);
    if (handler !== undefined) {
      this.#enqueue({ handler: name, bytes: key.length + args.length, run: (kv) => handler(invocation, kv) });
      return;
    }
    this.counts.unknown++;
    this.#env.logger.log("warn", "skipped an invocation: this node has no such handler", { handler: name });
  }

  onMissed(range: MissedRange): void {
    const onMissed = this.#onMissed;
    if (onMissed !== undefined) this.#enqueue({ handler: undefined, bytes: 0, run: (kv) => onMissed(range, kv) });
  }

  #enqueue(task: Task<Client>): void {
    if (this.#isClosed) return;
    this.#tasks.push(task);
    this.#bytes += task.bytes;
    if (this.#tasks.length <= MAX_QUEUED.count && this.#bytes <= MAX_QUEUED.bytes) {
      this.#schedule();
      return;
    }
    const dropped = this.#tasks.splice(0).filter(({ handler }) => handler !== undefined).length;
    this.#bytes = 0;
    this.counts.dropped += dropped;
    this.#env.logger.log("warn", "dropped invocations: they arrive faster than the handlers finish", { dropped });
    this.onMissed(ALL_KEYS);
  }

  #schedule(): void {
    const client = this.#client;
    if (client === undefined || this.#isRunning || this.#tasks.length === 0) return;
    this.#isRunning = true;
    this.#env.scheduler.nextTurn(() => void this.#runSlice(client));
  }

  async #runSlice(client: Client): Promise<void> {
    const { clock } = this.#env;
    const untilMs = clock.monotonicMs() + SLICE_MS;
    for (let task = this.#tasks.shift(); task !== undefined; task = this.#tasks.shift()) {
      this.#bytes -= task.bytes;
      await this.#run(task, client);
      if (clock.monotonicMs() >= untilMs) break;
    }
    this.#isRunning = false;
    this.#schedule();
  }

  /** Never rejects. */
  #run({ handler, run }: Task<Client>, client: Client): Promise<void> {
    const { scheduler, logger } = this.#env;
    const fields = { handler: handler ?? "onInvocationsMissed" };
    return new Promise((resolve) => {
      const timer = scheduler.setTimer(HANDLER_MS, () => {
        logger.log("warn", `a handler has not finished within ${HANDLER_MS} ms: the next one starts`, fields);
        resolve();
      });
      const stopWaiting = (): void => {
        timer.cancel();
        resolve();
      };
      this.#stopWaiting = stopWaiting;
      const end = (outcome: HandlerOutcome): void => {
        if (handler !== undefined) this.counts[outcome]++;
        stopWaiting();
      };
      new Promise((done) => done(run(client))).then(
        () => end("ok"),
        (thrown: unknown) => {
          end("failed");
          if (!this.#isClosed) logger.log("error", "a handler failed", { ...fields, ...describe(thrown) });
        },
      );
    });
  }
}

/**
 * The type, code and stack frames of what a handler threw, which can be anything. The message is left out, because it
 * often quotes a key or value, as those of the client and of `JSON.parse` do.
 */
function describe(thrown: unknown): { error: string; code?: string; stack?: string } {
  try {
    const { name, message, code, stack } = thrown as Record<string, unknown>;
    if (typeof name !== "string" || typeof message !== "string" || typeof stack !== "string")
      return { error: typeof thrown };
    const at = stack.indexOf(message);
    const lines = stack.slice(at < 0 ? 0 : at + message.length).split("\n");
    const frames = lines.filter((line) => line.startsWith("    at "));
    return { error: name, ...(typeof code === "string" && { code }), stack: frames.join("\n") };
  } catch {
    return { error: typeof thrown };
  }
}
