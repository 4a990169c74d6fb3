/**
 * A client of Rhea's own API that writes and deletes where the keyspaces lie, and watches all keys. It must never meet
 * a keyspace's rows.
 */
import { createClient, type RheaClient } from "@rhea/client";
import { InvariantError, RheaError, fromLatin1, sleep, toLatin1 } from "@rhea/common";
import { keyspaceRange } from "@rhea/proto";
import { processEnvironment } from "../world/process-environment.js";
import type { KeyspaceCluster } from "./keyspace-cluster.js";

/** Above the keys of the ordinary clients, whose history knows no range deletions. */
const FROM = "r";
const LAST = "last";

export class NativeClient {
  readonly #cluster: KeyspaceCluster;
  readonly #client: RheaClient;
  /** For each keyspace, a native key with the same bytes as the key of that keyspace's record. */
  readonly #keys: readonly string[];
  /** What the watch has shown of them. */
  readonly #watched = new Map<string, string>();
  #isClosed = false;

  constructor(cluster: KeyspaceCluster) {
    const { pd, histories } = cluster;
    this.#cluster = cluster;
    this.#keys = histories.map(({ name }) => `${keyspaceRange(name).start}m`);
    const env = processEnvironment(cluster, "native");
    this.#client = createClient({ pd, timeoutMs: 2_000, attemptTimeoutMs: 300 }, env);
    this.#watch().catch((error: unknown) => this.#isClosed || cluster.onViolation(RheaError.from(error)));
  }

  /** Writes one of its keys, and then deletes all from below the keyspaces on. */
  putAndDeleteRange(): void {
    const { random, count } = this.#cluster;
    this.#client
      .put(fromLatin1(random.pick(this.#keys)), "native")
      .then(() => this.#client.deleteRange({ start: FROM, all: true }))
      .then(
        () => count("nativeDeleteRange"),
        () => count("nativeDeleteRangeRefused"),
      );
  }

  /** Writes its keys until its watch has shown them. Returns the unmet condition, or "" on success. */
  async finish(): Promise<string> {
    const unseen = this.#keys.filter((key) => this.#watched.get(key) !== LAST);
    for (const key of unseen) await this.#client.put(fromLatin1(key), LAST);
    for (const { key } of await this.#client.scan({ start: FROM })) this.#requireOwn(toLatin1(key));
    return unseen.length === 0 ? "" : `the watch of all keys lacks ${unseen.length} writes`;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#client.close();
  }

  async #watch(): Promise<void> {
    const open = () => this.#client.watch({ prefix: "" }).catch(() => undefined);
    let watch = await open();
    for (; watch === undefined && !this.#isClosed; watch = await open()) await sleep(this.#cluster.scheduler, 100);
    for await (const { key, value } of watch ?? []) {
      const name = toLatin1(key);
      if (name < FROM) continue;
      this.#requireOwn(name);
      this.#watched.set(name, String(value));
    }
  }

  #requireOwn(key: string): void {
    if (this.#keys.includes(key)) return;
    this.#cluster.onViolation(new InvariantError(`a native client sees the key ${JSON.stringify(key)}`));
  }
}
