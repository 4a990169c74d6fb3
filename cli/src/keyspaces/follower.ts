/** Copies a running etcd's changes into a keyspace. The keyspace stores the position, so followers can overlap. */
import type { KeyspaceAdmin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { Replayer, stopIfInterrupted } from "@rhea/etcd/files";
import { KeyspaceState, type KeyspaceInfo } from "@rhea/proto";
import { isTransient, type CommandContext } from "../commands/context.js";
import type { Progress } from "../diagnostics.js";
import type { EtcdClient } from "./etcd-client.js";
import { ALL_KEYS, currentHeader } from "./etcd-reads.js";

const RETRY_MS = 500;
const POLL_MS = 2;

/** The two sides of a live migration, and the command that runs it. */
export interface Migration {
  readonly context: CommandContext;
  readonly etcd: EtcdClient;
  readonly keyspaces: KeyspaceAdmin;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

export const isFollowing = ({ state, follows }: KeyspaceInfo): boolean =>
  state === KeyspaceState.KEYSPACE_LOADING && follows !== null;

/** The last revision that the keyspace has in full. */
export const replayedRevision = ({ replayed, revision }: KeyspaceInfo): number => replayed?.revision ?? revision;

/** Rejects if the keyspace cannot be a copy of this etcd. */
export async function requireSource(etcd: EtcdClient, info: KeyspaceInfo): Promise<void> {
  const { clusterId, revision } = await currentHeader(etcd);
  const refuse = (why: string) => new RheaError("OPERATION_REFUSED", `keyspace ${info.name} ${why}`);
  if (info.follows !== String(clusterId)) throw refuse("follows another etcd cluster: check --from");
  if (revision >= info.revision) return;
  throw refuse(`is at revision ${info.revision}, but etcd went back to ${revision}: delete it and import it again`);
}

/** Repeats `attempt` while either side is unavailable, and warns of each new cause. */
export async function outlastOutages<T>(
  { context, progress, signal }: Migration,
  attempt: () => Promise<T>,
): Promise<T> {
  for (let reported = ""; ;) {
    try {
      stopIfInterrupted(signal);
      return await attempt();
    } catch (thrown) {
      stopIfInterrupted(signal);
      const error = RheaError.from(thrown);
      if (!isTransient(error)) throw error;
      if (error.message !== reported) progress.warn(`retrying: ${error.message}`);
      reported = error.message;
    }
    await context.cli.sleep(RETRY_MS, signal);
  }
}

/** Runs from its creation until `close` or a lasting failure. */
export class Follower {
  readonly #migration: Migration;
  readonly #keyspace: KeyspaceInfo;
  readonly #stop = new AbortController();
  #revision: number;
  #failure: RheaError | undefined;
  /** Requested only once needed, because etcd's CPU time for fragments is quadratic in their events. */
  #needsFragments = false;

  constructor(migration: Migration, keyspace: KeyspaceInfo) {
    this.#migration = { ...migration, signal: AbortSignal.any([migration.signal, this.#stop.signal]) };
    this.#keyspace = keyspace;
    this.#revision = replayedRevision(keyspace);
    outlastOutages(this.#migration, () => this.#run()).catch(
      (thrown: unknown) => (this.#failure = RheaError.from(thrown)),
    );
  }

  /** Why it has stopped, if it has. */
  get failure(): RheaError | undefined {
    return this.#failure;
  }

  close(): void {
    this.#stop.abort();
  }

  /** The keyspace as it is now. Rejects with NOT_FOUND. */
  async describe(): Promise<KeyspaceInfo> {
    const { name, id } = this.#keyspace;
    const info = await this.#migration.keyspaces.describe(name);
    if (info?.id !== id || info.state === KeyspaceState.KEYSPACE_DELETING)
      throw new RheaError("NOT_FOUND", `keyspace ${name} was deleted meanwhile`);
    this.#advance(info);
    return info;
  }

  /** Resolves when the keyspace has `revision`. Rejects if it makes no progress for the command's timeout. */
  async reach(revision: number): Promise<void> {
    const { cli, timeoutMs } = this.#migration.context;
    for (let [seen, seenAtMs] = [0, 0]; this.#revision < revision;) {
      if (this.#failure !== undefined) throw this.#failure;
      if (seen !== this.#revision) [seen, seenAtMs] = [this.#revision, cli.now()];
      if (cli.now() - seenAtMs > timeoutMs)
        throw new RheaError("DEADLINE_EXCEEDED", `the keyspace stays at revision ${seen}, and etcd is at ${revision}`);
      await cli.sleep(POLL_MS);
    }
  }

  #advance(info: KeyspaceInfo): void {
    this.#revision = Math.max(this.#revision, replayedRevision(info));
  }

  async #run(): Promise<never> {
    for (let compactedAt = 0; ;) {
      const info = await this.describe();
      if (!isFollowing(info)) throw new RheaError("OPERATION_REFUSED", `keyspace ${info.name} serves already`);
      await requireSource(this.#migration.etcd, info);
      const revision = this.#revision;
      // After a compaction, another follower may have brought the keyspace further.
      if (revision === compactedAt) {
        const what = `etcd has compacted past revision ${revision}, where keyspace ${info.name} is`;
        throw new RheaError("COMPACTED", `${what}: run rheactl keyspace import --follow again, which starts over`);
      }
      try {
        await this.#copyUntilCompacted(revision);
        compactedAt = revision;
      } catch (thrown) {
        if (this.#needsFragments || RheaError.from(thrown).code !== "BATCH_TOO_LARGE") throw thrown;
        this.#needsFragments = true;
      }
    }
  }

  /** The watch repeats `startRevision`, because etcd before 3.5.16 drops the deletions of a compacted revision. */
  async #copyUntilCompacted(startRevision: number): Promise<void> {
    const { etcd, keyspaces, signal } = this.#migration;
    const replayer = new Replayer(async (batch) => {
      const info = await keyspaces.replay(this.#keyspace, batch);
      this.#advance(info);
      return info;
    }, startRevision);
    const failed = new AbortController();
    const request = { ...ALL_KEYS, startRevision, fragment: this.#needsFragments };
    let last = startRevision;
    try {
      for await (const { events, fragment } of etcd.watch(request, AbortSignal.any([signal, failed.signal]))) {
        for (const { kv } of events) {
          if (kv === null || kv.modRevision < last || kv.modRevision > last + 1)
            throw new RheaError("CORRUPTION", `etcd's watch went from revision ${last} to ${kv?.modRevision ?? 0}`);
          last = kv.modRevision;
          await replayer.add(kv);
        }
        if (events.length > 0 && !fragment) replayer.complete(last).catch((error: unknown) => failed.abort(error));
      }
    } catch (thrown) {
      throw RheaError.from(failed.signal.aborted ? failed.signal.reason : thrown);
    }
  }
}
