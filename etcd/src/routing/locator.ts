/**
 * Finds the store that leads a keyspace by asking all stores, so routing works without PD. Cached results are only
 * hints, which the replica checks.
 */
import { TaskQueue } from "@rhea/common";
import { KeyspaceMethods, type LocateKeyspaceResponseInit } from "@rhea/proto";
import type { Host } from "../host.js";
import type { Links } from "./link.js";

/** A store ID, "absent" if the keyspace provably has no region, or "unknown". */
export type Location = number | "absent" | "unknown";

/** What a search accepts. A "recheck" is for a leader too, and its queries are queued. */
type Search = "replica" | "leader" | "recheck";

const LOCATE_TIMEOUT_MS = 500;
/**
 * Per store. When one is slow, all keyspaces search for their leaders at once, and their queries would keep it slow.
 * They fail together, so that none waits through several timeouts of an unreachable store.
 */
const RECHECKS = { concurrency: 4, failsFast: true } as const;
const MAX_HINTS = 65_536;

export class Locator {
  readonly #host: Host;
  readonly #links: Links;
  readonly #locateLocally: (keyspace: string) => Promise<LocateKeyspaceResponseInit>;
  readonly #hints = new Map<string, number>();
  readonly #searches = new Map<string, Promise<Location>>();
  /** By store ID. */
  readonly #leaderQueries = new Map<number, TaskQueue>();

  constructor(host: Host, links: Links, locateLocally: (keyspace: string) => Promise<LocateKeyspaceResponseInit>) {
    this.#host = host;
    this.#links = links;
    this.#locateLocally = locateLocally;
  }

  /** The cached store ID, or 0. */
  hint(keyspace: string): number {
    return this.#hints.get(keyspace) ?? 0;
  }

  /** Caches a hint. 0 or this store's ID clears it, because hints serve to bypass the local replica. */
  setHint(keyspace: string, storeId: number): void {
    if (this.#hints.size >= MAX_HINTS) this.#hints.clear();
    if (storeId === 0 || storeId === this.#host.storeId) this.#hints.delete(keyspace);
    else this.#hints.set(keyspace, storeId);
  }

  /**
   * Never rejects. A search in flight may predate the keyspace's creation, so only a new search can prove its absence.
   */
  async search(keyspace: string): Promise<Location> {
    const earlier = this.#searches.get(keyspace);
    const found = earlier === undefined ? "absent" : await earlier;
    return found === "absent" ? this.#join(keyspace, "replica") : found;
  }

  /** Accepts only a store that reports itself as leader. "absent" may be stale here. */
  searchLeader(keyspace: string): Promise<Location> {
    return this.#join(keyspace, "leader");
  }

  /**
   * Like {@link Locator.searchLeader}, for callers that ask periodically: it may return "unknown" without having asked
   * a slow store.
   */
  recheckLeader(keyspace: string): Promise<Location> {
    return this.#join(keyspace, "recheck");
  }

  /** The size to which that store lets the keyspace's index grow, or 0 if it does not answer. */
  async indexLimitAt(storeId: number, keyspace: string): Promise<number> {
    return (await this.#query(storeId, keyspace).catch(() => undefined))?.indexLimitBytes ?? 0;
  }

  /** Resolves to whether that store answers in time and has a replica. */
  async ping(storeId: number, keyspace: string): Promise<boolean> {
    return (await this.#query(storeId, keyspace).catch(() => undefined))?.hasReplica === true;
  }

  /** The URL of that store's dedicated port for the keyspace, or "" if it has none or does not answer. */
  async portUrlAt(storeId: number, keyspace: string): Promise<string> {
    return (await this.#query(storeId, keyspace).catch(() => undefined))?.portUrl ?? "";
  }

  #join(keyspace: string, kind: Search): Promise<Location> {
    const [searches, name] = [this.#searches, kind === "replica" ? keyspace : `${keyspace}/${kind}`];
    return searches.getOrInsertComputed(name, () =>
      this.#queryAll(keyspace, kind).finally(() => searches.delete(name)),
    );
  }

  #queryAll(keyspace: string, kind: Search): Promise<Location> {
    return new Promise((resolve) => {
      let best: Location = "unknown";
      const responses = this.#host.stores().map(async ({ storeId }) => {
        const query = () => this.#query(storeId, keyspace);
        const response = kind === "recheck" ? this.#queueOf(storeId).run(query) : query();
        const { hasReplica, leaderStoreId = 0, isAbsent } = await response;
        if (isAbsent === true) resolve("absent");
        else if (hasReplica === true && leaderStoreId === storeId) resolve(storeId);
        // A follower that knows a leader can serve reads, even if this store cannot reach that leader.
        else if (hasReplica === true && kind === "replica" && (leaderStoreId !== 0 || best === "unknown"))
          best = storeId;
      });
      void Promise.allSettled(responses).then(() => resolve(best));
    });
  }

  #queueOf(storeId: number): TaskQueue {
    return this.#leaderQueries.getOrInsertComputed(storeId, () => new TaskQueue(RECHECKS));
  }

  async #query(storeId: number, name: string): Promise<LocateKeyspaceResponseInit> {
    const { clusterId, storeId: own } = this.#host;
    if (storeId === own) return this.#locateLocally(name);
    const channel = this.#links.to(storeId)?.channel;
    return (await channel?.unary(KeyspaceMethods.Locate, { clusterId, name }, { timeoutMs: LOCATE_TIMEOUT_MS })) ?? {};
  }
}
