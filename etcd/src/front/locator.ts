/** Finds the store that leads a keyspace by asking the stores, so it works while PD is away. What it remembers is a hint: the replica has the last word. */
import { KeyspaceMethods, type LocateKeyspaceResponseInit } from "@rhea/proto";
import type { Host } from "../host.js";
import type { Links } from "./link.js";

/** A store's id; or that the keyspace has no region, for certain; or that nobody knows. */
export type Whereabouts = number | "absent" | "unknown";

const ASK_MS = 500;
const KEPT_HINTS = 65_536;

export class Locator {
  readonly #host: Host;
  readonly #links: Links;
  readonly #askHere: (keyspace: string) => Promise<LocateKeyspaceResponseInit>;
  readonly #hints = new Map<string, number>();
  readonly #searches = new Map<string, Promise<Whereabouts>>();

  constructor(host: Host, links: Links, askHere: (keyspace: string) => Promise<LocateKeyspaceResponseInit>) {
    this.#host = host;
    this.#links = links;
    this.#askHere = askHere;
  }

  /** 0: none. */
  hint(keyspace: string): number {
    return this.#hints.get(keyspace) ?? 0;
  }

  /** 0 forgets. So does this store: a hint is the way past its own replica. */
  note(keyspace: string, storeId: number): void {
    if (this.#hints.size >= KEPT_HINTS) this.#hints.clear();
    if (storeId === 0 || storeId === this.#host.storeId) this.#hints.delete(keyspace);
    else this.#hints.set(keyspace, storeId);
  }

  /** Never rejects. A search that is under way may have begun before the keyspace was created: only one's own can prove it absent. */
  async search(keyspace: string): Promise<Whereabouts> {
    const earlier = this.#searches.get(keyspace);
    const found = earlier === undefined ? "absent" : await earlier;
    return found === "absent" ? this.#join(keyspace, false) : found;
  }

  /** Names only a store that says that it leads. Its "absent" proves nothing. */
  searchLeader(keyspace: string): Promise<Whereabouts> {
    return this.#join(keyspace, true);
  }

  /** How large that store lets the keyspace's index grow; 0 if it does not say. */
  async indexLimitAt(storeId: number, keyspace: string): Promise<number> {
    return (await this.#ask(storeId, keyspace).catch(() => undefined))?.indexLimitBytes ?? 0;
  }

  #join(keyspace: string, needsLeader: boolean): Promise<Whereabouts> {
    const [searches, name] = [this.#searches, needsLeader ? `${keyspace}/leader` : keyspace];
    const search = searches.get(name) ?? this.#askAll(keyspace, needsLeader).finally(() => searches.delete(name));
    searches.set(name, search);
    return search;
  }

  #askAll(keyspace: string, needsLeader: boolean): Promise<Whereabouts> {
    return new Promise((resolve) => {
      let best: Whereabouts = "unknown";
      const answers = this.#host.stores().map(async ({ storeId }) => {
        const { hasReplica, leaderStoreId = 0, isAbsent } = await this.#ask(storeId, keyspace);
        if (isAbsent === true) resolve("absent");
        else if (hasReplica === true && leaderStoreId === storeId) resolve(storeId);
        // One that knows a leader can serve reads, even if this store cannot reach that.
        else if (hasReplica === true && !needsLeader && (leaderStoreId !== 0 || best === "unknown")) best = storeId;
      });
      void Promise.allSettled(answers).then(() => resolve(best));
    });
  }

  async #ask(storeId: number, name: string): Promise<LocateKeyspaceResponseInit> {
    const { clusterId, storeId: own } = this.#host;
    if (storeId === own) return this.#askHere(name);
    const channel = this.#links.to(storeId)?.channel;
    return (await channel?.unary(KeyspaceMethods.Locate, { clusterId, name }, { timeoutMs: ASK_MS })) ?? {};
  }
}
