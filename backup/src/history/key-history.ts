/** The values that a native key, or a key of a keyspace, had at the restore points. */
import { hash } from "node:crypto";
import { fromLatin1 } from "@rhea/common";
import { ROW, leaseKey } from "@rhea/etcd/files";
import { TxnIntent } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import type { RestorePoint } from "../repository/restore-point.js";
import { INTENTS, NAMESPACE } from "../restore/materialize.js";
import { KeyspaceTracker, isServing } from "./keyspace-history.js";
import { describeLastPoint, readPeriods } from "./periods.js";
import type { Comparable, HistoryDependencies, Period, TimeWindow } from "./periods.js";
import { applyTo, type Tracker } from "./replay.js";

/** Bounds the memory for a key that changes at every point. */
const HEAD_BYTES = 1_024;

export interface KeyVersion extends Comparable {
  /** The value's size and its first KiB. Undefined if the key is absent. */
  readonly value: { readonly bytes: number; readonly head: Buffer } | undefined;
}

interface KeyRef {
  /** In Latin-1. */
  readonly key: string;
  readonly keyspace?: string | undefined;
}

const ABSENT: KeyVersion = { identity: "", value: undefined };

function versionOf(value: Uint8Array): KeyVersion {
  const head = Buffer.from(value.subarray(0, HEAD_BYTES));
  return { identity: hash("sha256", value, "base64"), value: { bytes: value.length, head } };
}

function nativeKeyTracker(key: string): Tracker<KeyVersion> {
  const [valueKey, intentKey] = [NAMESPACE.values + key, INTENTS + key];
  const rows = new Map<string, { version: KeyVersion; expiresAtMs: number }>();
  // Shared intents have no id, and write nothing.
  const isTracked = (rowKey: string, value: Uint8Array): boolean =>
    rowKey === valueKey || (rowKey === intentKey && TxnIntent.decode(value).id !== "");
  return {
    key,
    canBeIn: () => true,
    apply: (change) =>
      applyTo(rows, change, ({ key: rowKey, value, expiresAtMs }) =>
        isTracked(rowKey, value) ? { version: versionOf(value), expiresAtMs } : undefined,
      ),
    observe(regionTimeMs) {
      // The outcome of a transaction in flight lies in another region.
      if (rows.has(intentKey)) return undefined;
      const row = rows.get(valueKey);
      return row !== undefined && row.expiresAtMs > regionTimeMs ? row.version : ABSENT;
    },
  };
}

function etcdKeyTracker(name: string, key: Buffer): Tracker<KeyVersion> {
  const keyspace = new KeyspaceTracker(name);
  const versions = new Map<string, { version: KeyVersion; lease: bigint }>();
  const leases = new Map<string, true>();
  return {
    key: keyspace.key,
    canBeIn: (region) => keyspace.canBeIn(region),
    apply(change) {
      keyspace.apply(change);
      applyTo(leases, change, (row) => keyspace.kindOf(row.key) === ROW.lease || undefined);
      applyTo(versions, change, (row) => {
        const stored = keyspace.kindOf(row.key) === ROW.version ? KeyValue.decode(row.value) : undefined;
        if (stored === undefined || !key.equals(stored.key)) return undefined;
        return { version: stored.version === 0 ? ABSENT : versionOf(stored.value), lease: stored.lease };
      });
    },
    observe() {
      if (!isServing(keyspace.observe())) return ABSENT;
      // Version rows sort by revision, and a deletion is a row with version 0.
      let newest = "";
      for (const rowKey of versions.keys()) if (rowKey > newest) newest = rowKey;
      const { version = ABSENT, lease = 0n } = versions.get(newest) ?? {};
      // The keys of a revoked lease are deleted in batches, after the lease itself.
      return lease === 0n || leases.has(NAMESPACE.keyspaces + keyspace.key + leaseKey(lease)) ? version : ABSENT;
    },
  };
}

function trackerOf({ key, keyspace }: KeyRef): Tracker<KeyVersion> {
  return keyspace === undefined ? nativeKeyTracker(key) : etcdKeyTracker(keyspace, fromLatin1(key));
}

/** Oldest first. Leaves out points that do not cover the key, and those at which a transaction was writing it. */
export async function keyHistory(
  dependencies: HistoryDependencies,
  window: TimeWindow,
  key: KeyRef,
): Promise<Period<KeyVersion>[]> {
  return (await readPeriods(dependencies, window, () => [trackerOf(key)])).flat();
}

/** For an error message: when a key that `point` lacks last existed. */
export function lastPointWithKey(dependencies: HistoryDependencies, point: RestorePoint, key: KeyRef): Promise<string> {
  const exists = ({ value }: KeyVersion): boolean => value !== undefined;
  return describeLastPoint(dependencies, point, () => trackerOf(key), exists).then(({ text }) => text);
}
