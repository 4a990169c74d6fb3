/** A watch of the simulated API server: it can lag, hang, disconnect or expire. */
import { RheaError } from "@rhea/common";
import type { KubeObject, Resource, WatchEvent, WatchOptions } from "@rhea/operator/kube";
import type { EventQueue } from "@rhea/testkit";
import type { ApiServer, HistoryEntry } from "./api-server.js";
import { refusal, type AnyResource } from "./requests.js";
import type { StoredObject } from "./json.js";
import { compileSelector, type Selector } from "./selectors.js";

const BOOKMARK_MS = 60_000;

/** How a watch ends or fails: `silent` = nothing more comes, and nobody is told. */
export type WatchEnd = "end" | "cut" | "gone" | "silent";

/** A watch under way, as its client keeps it. */
export interface OpenWatch {
  readonly plural: string;
  isSilent(): boolean;
  end(how: WatchEnd): void;
}

/** What a watch is made of. */
export interface WatchContext {
  readonly server: ApiServer;
  readonly queue: Pick<EventQueue, "nowMs" | "plan">;
  readonly open: Set<OpenWatch>;
  /** Milliseconds until an event of now arrives. */
  readonly delayMs: (plural: string) => number;
}

/** What reaches a watcher: an event, or the end of the watch, good or bad. */
type Arrival<T extends KubeObject> = WatchEvent<T> | Error | "end";

/** Yields events as {@link WatchOptions} ask for. Its place in `open` is given up when it ends. */
export async function* simulatedWatch<T extends KubeObject>(
  { server, queue, open, delayMs }: WatchContext,
  resource: Resource<T>,
  options: WatchOptions,
): AsyncGenerator<WatchEvent<T>> {
  const { plural } = resource;
  const what = `watch ${plural}`;
  const isWanted = compileSelector(options);
  const since = Number(options.resourceVersion);
  const missed = server.changesAfter(resource, since);
  if (missed === undefined) {
    throw refusal(what, 410, "Expired", `too old resource version: ${since} (${server.version})`);
  }
  const stream = new WatchStream<T>(what, queue, () => delayMs(plural));
  const listen = (entry: HistoryEntry): void => {
    const event = entry.plural === plural ? eventOf<T>(entry, isWanted) : undefined;
    if (event !== undefined) stream.send(event);
  };
  const bookmark = (): void => {
    if (stream.isSilent) return;
    stream.send({ type: "BOOKMARK", object: bookmarkOf(resource, server.version) as T });
    nextBookmark = queue.plan(BOOKMARK_MS, bookmark);
  };
  const self: OpenWatch = {
    plural,
    isSilent: () => stream.isSilent,
    end(how) {
      server.offChange(listen);
      stream.end(how);
    },
  };
  for (const entry of missed) listen(entry);
  server.onChange(listen);
  open.add(self);
  let nextBookmark = queue.plan(BOOKMARK_MS, bookmark);
  const timeout = queue.plan(options.timeoutSeconds * 1000, () => {
    if (!stream.isSilent) stream.end("end");
  });
  const onAbort = (): void => stream.arrive(new RheaError("CANCELLED", `${what}: given up`));
  options.signal?.addEventListener("abort", onAbort);
  try {
    yield* stream.read(options.idleTimeoutMs);
  } finally {
    nextBookmark.cancel();
    timeout.cancel();
    options.signal?.removeEventListener("abort", onAbort);
    server.offChange(listen);
    open.delete(self);
  }
}

/** The connection from the server to one watcher. Events keep their order, however late they are. */
class WatchStream<T extends KubeObject> {
  isSilent = false;
  readonly #what: string;
  readonly #queue: WatchContext["queue"];
  readonly #delayMs: () => number;
  readonly #inFlight: WatchEvent<T>[] = [];
  readonly #arrived: Arrival<T>[] = [];
  #lastAtMs = 0;
  #wake: (() => void) | undefined;

  constructor(what: string, queue: WatchContext["queue"], delayMs: () => number) {
    this.#what = what;
    this.#queue = queue;
    this.#delayMs = delayMs;
  }

  send(event: WatchEvent<T>): void {
    const { nowMs } = this.#queue;
    this.#lastAtMs = Math.max(this.#lastAtMs, nowMs + this.#delayMs());
    this.#inFlight.push(event);
    this.#queue.plan(this.#lastAtMs - nowMs, () => {
      const oldest = this.#inFlight.shift();
      if (oldest !== undefined && !this.isSilent) this.arrive(oldest);
    });
  }

  end(how: WatchEnd): void {
    if (how === "silent") this.isSilent = true;
    else if (how === "end") this.arrive("end");
    else if (how === "gone") this.arrive(refusal(this.#what, 410, "Expired", "the server has forgotten this version"));
    else this.arrive(new RheaError("UNAVAILABLE", `${this.#what}: the connection broke`));
  }

  /** Overtakes whatever is in flight. */
  arrive(arrival: Arrival<T>): void {
    this.#arrived.push(arrival);
    this.#wake?.();
  }

  async *read(idleTimeoutMs: number): AsyncGenerator<WatchEvent<T>> {
    for (;;) {
      const next = this.#arrived.shift();
      if (next === "end") return;
      if (next instanceof Error) throw next;
      if (next === undefined) await this.#waitForArrival(idleTimeoutMs);
      else yield next;
    }
  }

  async #waitForArrival(timeoutMs: number): Promise<void> {
    const idle = this.#queue.plan(timeoutMs, () => {
      this.arrive(new RheaError("DEADLINE_EXCEEDED", `${this.#what}: nothing came for ${timeoutMs} ms`));
    });
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
    idle.cancel();
  }
}

/** What a change means to a watcher who sees only some objects. */
function eventOf<T extends KubeObject>(
  { type, object, previous }: HistoryEntry,
  isWanted: Selector,
): WatchEvent<T> | undefined {
  const was = previous !== undefined && isWanted(previous);
  const is = type !== "DELETED" && isWanted(object);
  if (!was && !is) return undefined;
  return { type: !is ? "DELETED" : was ? "MODIFIED" : "ADDED", object: object as unknown as T };
}

function bookmarkOf({ kind }: AnyResource, version: number): Partial<StoredObject> {
  return { kind, metadata: { resourceVersion: String(version), name: "", uid: "" } };
}
