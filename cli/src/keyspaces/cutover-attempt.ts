/**
 * The steps of one cutover from etcd to the keyspace that follows it. Call `prepare`, then `fence`, and `recheck` if
 * the clients were switched after that. The fence is an alarm that makes etcd refuse writes. The caller may open the
 * keyspace only if all steps succeed, and must otherwise lift the fence. See docs/internals/migration.md.
 */
import { RheaError } from "@rhea/common";
import {
  BatchSender,
  dropLeases,
  encodeKey,
  loadAuth,
  loadLeases,
  stopIfInterrupted,
  type Snapshot,
} from "@rhea/etcd/files";
import type { KeyspaceInfo } from "@rhea/proto";
import { isTransient } from "../commands/context.js";
import { progressBar } from "../diagnostics.js";
import type { ClientCheck } from "./client-check.js";
import { countKeys, currentHeader, leaseIds, readLeases } from "./etcd-reads.js";
import { raiseFence, requireFenced } from "./fence.js";
import { Follower, replayedRevision, type Migration } from "./follower.js";
import { authVersion } from "./import-auth.js";
import { authToLoad, type AuthOptions, type Passwords } from "./load-auth.js";
import { checkSource } from "./load.js";
import { SnapshotDownload } from "./snapshot-download.js";

/** Writes stop only after the keyspace has caught up within this time, because the pause takes another such round. */
const CATCH_UP = { maxMs: 1_000, rounds: 10 } as const;
/** The switch command may have stopped etcd, so the last check waits no longer than this. */
const RECHECK_MS = 1_000;

type Keyspace = KeyspaceInfo & { readonly cutoverId: number };

const refused = (why: string) => new RheaError("OPERATION_REFUSED", why);

export class CutoverAttempt {
  readonly #migration: Migration;
  readonly #keyspace: Keyspace;
  readonly #follower: Follower;
  /** Undefined if users and roles are not copied. */
  #authVersion: string | undefined;
  #loadedLeases = new Set<bigint>();

  constructor(migration: Migration, keyspace: Keyspace) {
    this.#migration = migration;
    this.#keyspace = keyspace;
    this.#follower = new Follower(migration, keyspace);
  }

  close(): void {
    this.#follower.close();
  }

  /** Does all the work that grows with the data, while etcd still takes writes. */
  async prepare(passwords: Passwords, options: AuthOptions, clients: ClientCheck): Promise<void> {
    const { context, etcd, keyspaces, progress, signal } = this.#migration;
    const { name, settings } = this.#keyspace;
    if (options.withoutAuth !== true) this.#authVersion = await authVersion(etcd);
    const download = new SnapshotDownload(context, etcd);
    try {
      const snapshot = await download.read(progress, signal);
      const { auth, warning } = await authToLoad(name, snapshot.auth, passwords, options);
      if (warning !== undefined) progress.warn(warning);
      await loadAuth(keyspaces, this.#keyspace, auth);
      await clients.requireAdmitted(auth);
      await checkSource(
        context,
        progress,
        { name, settings: settings ?? {} },
        { ...snapshot, auth, history: undefined },
      );
      await this.#compareKeys(snapshot);
      await loadLeases(keyspaces, this.#keyspace, snapshot.leases);
      this.#loadedLeases = new Set(snapshot.leases.map(({ id }) => id));
    } finally {
      download.close();
    }
    const counted = await countKeys(etcd);
    await this.#follower.reach(counted.revision);
    await keyspaces.compare(this.#keyspace, counted);
    await this.#requireSameAuth();
    for (let round = 0; round < CATCH_UP.rounds; round++) {
      const startMs = context.cli.now();
      await this.#catchUp();
      if (context.cli.now() - startMs <= CATCH_UP.maxMs) return;
    }
    throw refused(`keyspace ${name} stays over ${CATCH_UP.maxMs} ms behind: retry when etcd takes fewer writes`);
  }

  /** Stops etcd's writes and copies the last ones. Resolves to the revision that both sides then have. */
  async fence(): Promise<number> {
    await raiseFence(this.#migration.etcd, this.#keyspace.cutoverId);
    const revision = await this.#catchUp();
    const [info] = await Promise.all([this.#follower.describe(), this.#requireUnchanged(revision)]);
    const [copied, leases] = [replayedRevision(info), this.#loadedLeases.size];
    if (copied === revision && info.leases === leases) return revision;
    throw refused(`etcd has ${leases} leases at revision ${revision}, but the keyspace ${info.leases} at ${copied}`);
  }

  /** Rejects if etcd has changed since the fence. Only warns if it does not respond. */
  async recheck(revision: number): Promise<void> {
    const { context, progress } = this.#migration;
    const done = new AbortController();
    const checked = this.#requireUnchanged(revision).then(
      () => true,
      (thrown: unknown) => {
        if (isTransient(RheaError.from(thrown))) return false;
        throw thrown;
      },
    );
    const timedOut = context.cli.sleep(RECHECK_MS, done.signal).then(() => false);
    if (!(await Promise.race([checked, timedOut]).finally(() => done.abort())))
      progress.warn(
        `etcd does not respond after the switch; before it, its writes had stopped at revision ${revision}`,
      );
  }

  async #compareKeys(snapshot: Snapshot): Promise<void> {
    const { context, keyspaces, progress, signal } = this.#migration;
    const { revision, keyCount } = snapshot;
    await this.#follower.reach(revision);
    const update = progressBar(context, progress, "comparing keys");
    let compared = 0;
    const sender = new BatchSender(async (keys) => {
      stopIfInterrupted(signal);
      await keyspaces.compare(this.#keyspace, { revision, keys });
      update((compared += keys.length), keyCount);
    });
    for (const keyValue of snapshot.keys()) await sender.add(encodeKey(keyValue));
    await sender.flush();
    await keyspaces.compare(this.#keyspace, { revision, keyCount });
  }

  /** Copies the changes of keys and leases so far, and resolves to their revision. */
  async #catchUp(): Promise<number> {
    const { etcd, keyspaces } = this.#migration;
    const [ids, { revision }] = await Promise.all([leaseIds(etcd), currentHeader(etcd)]);
    const [listed, loaded] = [new Set(ids), this.#loadedLeases];
    const added = ids.filter((id) => !loaded.has(id));
    const ended = [...loaded].filter((id) => !listed.has(id));
    const granted = await readLeases(etcd, added);
    await Promise.all([
      this.#follower.reach(revision),
      loadLeases(keyspaces, this.#keyspace, granted),
      dropLeases(keyspaces, this.#keyspace, ended),
    ]);
    for (const { id } of granted) loaded.add(id);
    for (const id of ended) loaded.delete(id);
    return revision;
  }

  async #requireUnchanged(revision: number): Promise<void> {
    const { etcd } = this.#migration;
    const fenced = requireFenced(etcd, this.#keyspace, this.#keyspace.cutoverId);
    // Checked on arrival, in case the other calls get no response.
    const unchanged = currentHeader(etcd).then((header) => {
      if (header.revision !== revision)
        throw refused(`etcd went from revision ${revision} to ${header.revision} despite its alarm`);
    });
    await Promise.all([unchanged, fenced, this.#requireSameAuth()]);
  }

  /** No alarm stops changes of users and roles, and only a snapshot has their passwords. */
  async #requireSameAuth(): Promise<void> {
    if (this.#authVersion !== undefined && this.#authVersion !== (await authVersion(this.#migration.etcd)))
      throw refused("etcd's users or roles changed during the cutover: review them, and run it again");
  }
}
