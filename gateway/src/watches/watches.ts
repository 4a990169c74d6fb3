/** The open watches of a gateway. See "Sharing in the gateway" in docs/internals/watch.md. */
import { once } from "node:events";
import type { RheaClient, WatchEvent, WatchOptions } from "@rhea/client";
import { watchRelayOf, type RelayPosition } from "@rhea/proto";
import { EventStream } from "../http/event-stream.js";
import { shuttingDown } from "../http/exchange.js";
import type { Exchange } from "../http/route.js";
import type { GatewayConfig } from "../process/config.js";
import { WatchBudget } from "./budget.js";
import { idOf } from "./encoded-batch.js";
import { join, type Group } from "./feed.js";
import { Watcher } from "./watcher.js";

const SWEEP_MS = 250;

/** `id` is its key in its client's groups. */
type OpenGroup = Group & { readonly id: string; watchers: number };

declare module "fastify" {
  interface FastifyInstance {
    readonly watches: Watches;
  }
}

export class Watches {
  readonly #config: GatewayConfig;
  readonly #budget: WatchBudget;
  /** A client belongs to one user. */
  readonly #groups = new Map<RheaClient, Map<string, OpenGroup>>();
  readonly #watchers = new Set<Watcher>();
  #sweeper: NodeJS.Timeout | undefined;

  /** `count` adds bytes to a user's buffers. Watches take half of the buffers, and leave the rest to other requests. */
  constructor(config: GatewayConfig, count: (user: string, bytes: number) => void) {
    this.#config = config;
    this.#budget = new WatchBudget(config.maxBufferedBytes / 2, count);
  }

  /** How many readers of changes serve the watches. */
  get feeds(): number {
    const groups = [...this.#groups.values()].flatMap((ofUser) => [...ofUser.values()]);
    return groups.reduce((sum, { feeds }) => sum + feeds.size, 0);
  }

  /** Streams a watch, and resolves when its response has closed. Rejects only before the response has begun. */
  async serve(kv: RheaClient, options: WatchOptions, exchange: Exchange): Promise<void> {
    const [relay, signal] = [watchRelayOf<WatchOptions, WatchEvent>(kv), exchange.signal()];
    const { position, isCurrent } = await relay.begin({ ...options, signal });
    idOf(relay, position); // while it can still fail with an HTTP status
    if (signal.aborted) throw shuttingDown();
    const group = this.#groupOf(kv, exchange.reply.request.login?.user ?? "", options, position);
    const watcher = new Watcher(group, new EventStream(exchange));
    const beat = async (): Promise<void> => {
      watcher.sendProgress();
      await exchange.reauthenticate();
    };
    const heartbeat = setInterval(
      () => void beat().catch((error: unknown) => watcher.fail(error)),
      this.#config.heartbeatMs,
    );
    signal.addEventListener("abort", () => watcher.fail(shuttingDown()));
    group.watchers++;
    this.#watchers.add(watcher);
    this.#sweeper ??= setInterval(() => this.#sweep(), SWEEP_MS);
    try {
      join(group, watcher, position, isCurrent);
      watcher.sendProgress();
      await once(exchange.reply.raw, "close");
    } finally {
      clearInterval(heartbeat);
      this.#close(kv, group, watcher);
    }
  }

  #groupOf(kv: RheaClient, user: string, { previous = false, atomic = false }: WatchOptions, at: RelayPosition) {
    const id = JSON.stringify([at[0]?.start, at.at(-1)?.end, previous, atomic]);
    const groups = this.#groups.get(kv) ?? new Map<string, OpenGroup>();
    const group: OpenGroup = groups.get(id) ?? {
      id,
      user,
      relay: watchRelayOf(kv),
      withPrevious: previous,
      isAtomic: atomic,
      budget: this.#budget,
      feeds: new Set(),
      watchers: 0,
    };
    this.#groups.set(kv, groups.set(id, group));
    return group;
  }

  #close(kv: RheaClient, group: OpenGroup, watcher: Watcher): void {
    watcher.close(shuttingDown());
    const groups = this.#groups.get(kv);
    if (--group.watchers === 0) groups?.delete(group.id);
    if (groups?.size === 0) this.#groups.delete(kv);
    this.#watchers.delete(watcher);
    if (this.#watchers.size > 0) return;
    clearInterval(this.#sweeper);
    this.#sweeper = undefined;
  }

  #sweep(): void {
    const nowMs = performance.now();
    this.#budget.endIdleTurn(nowMs);
    for (const watcher of this.#watchers) watcher.dropIfSlow(nowMs, this.#config.clientTimeoutMs);
  }
}
