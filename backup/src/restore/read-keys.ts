/** Reads the keys that a restore of a point would give, without a cluster. */
import { asBuffer, fromLatin1, isInRange, toLatin1, type KeyRange } from "@rhea/common";
import type { KeyspaceContents } from "@rhea/etcd/files";
import { KeyspaceState, keyspaceRange } from "@rhea/proto";
import { missingKeyspace } from "../history/keyspace-history.js";
import type { RestorePoint } from "../repository/restore-point.js";
import { ChangeSorter } from "./change-sorter.js";
import { NAMESPACE, materializePoint } from "./materialize.js";
import { readKeyspace } from "./read-keyspace.js";
import { prefixRange, type RestoreDependencies } from "./request.js";
import type { Scratch } from "./scratch.js";

export interface ArchivedKey {
  readonly key: Buffer;
  readonly value: Buffer;
  /** The time that a native key had left at the point. */
  readonly ttlMs?: number | undefined;
}

/**
 * Yields the keys of `range` in order: native keys, or those of `keyspace`. Throws NOT_FOUND if the point lacks that.
 */
export async function* readKeys(
  dependencies: Pick<RestoreDependencies, "repository" | "scratch" | "startPhase">,
  point: RestorePoint,
  range: KeyRange,
  keyspace?: string,
): AsyncGenerator<ArchivedKey> {
  const { repository, scratch } = dependencies;
  const source = await materializePoint(repository, point, {
    range: keyspace === undefined ? range : keyspaceRange(keyspace),
    namespaces: [keyspace === undefined ? NAMESPACE.values : NAMESPACE.keyspaces],
    scratch,
    onProgress: dependencies.startPhase("reading the backup", "bytes"),
  });
  try {
    if (keyspace === undefined) {
      for await (const batch of source.rows(NAMESPACE.values))
        for (const row of batch) yield { ...row, key: fromLatin1(row.key) };
      return;
    }
    const contents = await readKeyspace(source, keyspace);
    if (contents?.state !== KeyspaceState.KEYSPACE_SERVING) throw await missingKeyspace(dependencies, point, keyspace);
    yield* sortedKeys(contents, range, scratch);
  } finally {
    await source.close();
  }
}

/**
 * A keyspace's rows are in revision order. Keys get a prefix while they are sorted, because the sorter drops those that
 * begin with "\xff".
 */
async function* sortedKeys(contents: KeyspaceContents, { start, end }: KeyRange, scratch: Scratch) {
  const sorter = new ChangeSorter(scratch);
  const leases = new Set(contents.leases.map(({ id }) => id));
  try {
    for await (const stored of contents.keys()) {
      // The keys of a revoked lease are deleted in batches, after the lease itself.
      if (stored.lease !== 0n && !leases.has(stored.lease)) continue;
      const [key, value] = [toLatin1(stored.key), asBuffer(stored.value)];
      if (isInRange(key, start, end))
        await sorter.add([{ kind: "put", key: NAMESPACE.values + key, value, expiresAtMs: Infinity }]);
    }
    for await (const batch of (await sorter.finish())?.read(prefixRange(NAMESPACE.values)) ?? [])
      for (const row of batch) if (row.kind === "put") yield { key: fromLatin1(row.key.slice(1)), value: row.value };
  } finally {
    await sorter.close();
  }
}
