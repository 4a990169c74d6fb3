/**
 * `rheactl offline data list` and `export`, which read a stopped store's engine without changing it. They do not replay
 * the log, so an export has only what this replica had applied. It fails if acknowledged writes may be missing.
 */
import { resolve } from "node:path";
import { RheaError, bytesText, fromLatin1, keyText, renderTable } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import { readKeyspaceRows, snapshotFile } from "@rhea/etcd/files";
import { KeyspaceState } from "@rhea/proto";
import { inspectLog } from "@rhea/raft/offline";
import { withStoppedData, type StoppedReplica } from "@rhea/store/offline";
import { countersAt } from "../import-export/counters.js";
import { withOutputFile } from "../import-export/output-file.js";
import { exportRows, refuseKeyspace } from "../import-export/replica-rows.js";
import { warn, type Reporting } from "../diagnostics.js";
import { renderRecord, write } from "../output.js";

/**
 * `offline data list DIR`: a stopped store's replicas, and the retained data of removed ones.
 * @throws RheaError LOCKED, NOT_FOUND, CORRUPTION.
 */
export async function dataList(context: Reporting, directory: string): Promise<void> {
  await withStoppedData(directory, async (replicas) => {
    if (context.output !== "table") {
      const json = replicas.map(
        ({
          descriptor,
          counters: _counters,
          rows: _rows,
          keyspaceRows: _keyspaceRows,
          intentCount: _intentCount,
          ...rest
        }) => ({
          ...rest,
          ...descriptor,
        }),
      );
      await write(context.cli.stdout, `${renderRecord(context.output, json)}\n`);
      return;
    }
    const rows = replicas.map(({ kind, id, peerId, descriptor, appliedIndex, bytes }) => [
      ...[
        kind,
        id,
        descriptor.regionId,
        peerId,
        keyText(fromLatin1(descriptor.start)),
        keyText(fromLatin1(descriptor.end)),
      ],
      ...[`${descriptor.epoch.confVer}.${descriptor.epoch.version}`, appliedIndex, bytesText(bytes)],
    ]);
    const headers = ["KIND", "ID", "REGION", "PEER", "START", "END", "EPOCH", "APPLIED", "ESTIMATED SIZE"];
    await write(context.cli.stdout, renderTable(headers, rows));
  });
}

/**
 * `offline data export DIR KIND ID`: the rows of one replica as JSON lines that `import` reads, or its keyspace as the
 * file `snapshot`.
 * @throws RheaError LOCKED, NOT_FOUND, CORRUPTION; OPERATION_REFUSED for a keyspace's region without `snapshot`, or
 *   another with it, and after the export if the replica has writes that it has not applied.
 */
export async function dataExport(
  context: Reporting,
  directory: string,
  kind: string,
  id: number,
  { snapshot, logDir = `${directory}/log` }: { readonly snapshot?: string; readonly logDir?: string } = {},
): Promise<void> {
  await withStoppedData(directory, async (replicas) => {
    const replica = replicas.find((one) => one.kind === kind && one.id === id);
    if (replica === undefined) {
      throw new RheaError("NOT_FOUND", `${directory}: there is no ${kind} ${id}; see rheactl offline data list`);
    }
    const missing = replica.kind === "region" ? await describeMissing(logDir, replica) : undefined;
    if (snapshot === undefined) {
      const { timestamp, ...counters } = replica.counters;
      await exportRows(context, wireRows(replica), { ...countersAt(timestamp, replica.descriptor), ...counters });
      refuseKeyspace(`${kind} ${id}`, replica.descriptor.start, replica.descriptor.end);
    } else await saveKeyspace(context, replica, snapshot);
    const damage = [...replica.damage, ...(replica.isWhole ? [] : ["the key-value engine has lost writes"])];
    const outcome = "exported what is left, but rows may be missing or outdated, and deleted ones may be back";
    if (damage.length > 0) throw new RheaError("CORRUPTION", `${kind} ${id}: ${outcome}: ${damage.join(", ")}`);
    if (missing !== undefined)
      throw new RheaError("OPERATION_REFUSED", `region ${id}: the export may lack acknowledged writes: ${missing}`);
    if (replica.descriptor.peers.length > 1)
      warn(context, `${kind} ${id} had other replicas, which may have newer writes: compare APPLIED in their lists`);
  });
}

async function saveKeyspace(
  context: Reporting,
  { kind, id, keyspaceRows }: StoppedReplica,
  file: string,
): Promise<void> {
  const contents = await readKeyspaceRows(keyspaceRows);
  if (contents?.state !== KeyspaceState.KEYSPACE_SERVING) {
    const why =
      contents === undefined ? "no etcd keyspace: omit --snapshot" : "a keyspace that was being loaded or deleted";
    throw new RheaError("OPERATION_REFUSED", `${kind} ${id} holds ${why}`);
  }
  await withOutputFile(resolve(file), async (append) => {
    for await (const { blob } of snapshotFile(contents)) await append(blob);
  });
  const { keyCount: keys, revision } = contents;
  warn(context, `saved ${keys} keys at revision ${revision} to ${file}`, { keys, revision, file });
}

/** Says why the engine's rows may lack writes that this store has, and what to do. Undefined if they lack none. */
async function describeMissing(logDir: string, replica: StoppedReplica): Promise<string | undefined> {
  const { id, appliedIndex, intentCount = 0 } = replica;
  if ((await nodeDisk.stat(logDir)) === undefined)
    return `there is no log in ${logDir} to compare with: give --log-dir`;
  const log = (await inspectLog(nodeDisk, logDir)).groups.find(({ groupId }) => groupId === id);
  const advice = "if the store can start, start it to complete them, stop it with SIGTERM, and export again";
  if (log === undefined) return `the log in ${logDir} has no entries of it: check --log-dir`;
  if (log.pendingInstall !== undefined) return `a snapshot was replacing the data; ${advice}`;
  if (log.lastIndex > appliedIndex)
    return `the data ends at entry ${appliedIndex}, the log at ${log.lastIndex}; ${advice}`;
  if (intentCount === 0) return undefined;
  return `${intentCount} keys are in unfinished transactions, and have their earlier values; ${advice}`;
}

async function* wireRows(replica: StoppedReplica) {
  for await (const rows of replica.rows()) {
    yield rows.map((row) => ({
      key: row.key,
      value: row.kind === "value" ? row.value : null,
      next: row.kind === "sequence" ? row.next : null,
      ttlMs: row.kind === "value" ? (row.ttlMs ?? 0) : 0,
    }));
  }
}
