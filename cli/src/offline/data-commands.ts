/** `rheactl offline data list` and `export`. */
import { RheaError, fromLatin1 } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import { inspectLog } from "@rhea/raft/offline";
import { withStoppedData, type StoppedReplica } from "@rhea/store/offline";
import { exportRows, refuseKeyspace } from "../import-export/replica-rows.js";
import { warn, type Reporting } from "../notes.js";
import { bytesText, keyText, renderRecord, renderTable, write } from "../output.js";

/**
 * `offline data list DIR`: the replicas whose data a stopped store has, and what it keeps of former ones.
 * @throws RheaError LOCKED, NOT_FOUND, CORRUPTION.
 */
export async function dataList(context: Reporting, directory: string): Promise<void> {
  await withStoppedData(directory, async (replicas) => {
    if (context.output !== "table") {
      const json = replicas.map(({ descriptor, rows: _rows, ...rest }) => ({ ...rest, ...descriptor }));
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
 * `offline data export DIR KIND ID`: the rows of one replica as JSON lines that `import` reads.
 * @throws RheaError LOCKED, NOT_FOUND, CORRUPTION; OPERATION_REFUSED for a keyspace's region.
 */
export async function dataExport(context: Reporting, directory: string, kind: string, id: number): Promise<void> {
  await withStoppedData(directory, async (replicas) => {
    const replica = replicas.find((one) => one.kind === kind && one.id === id);
    if (replica === undefined) {
      throw new RheaError("NOT_FOUND", `${directory}: there is no ${kind} ${id}; see rheactl offline data list`);
    }
    if (!replica.isWhole) {
      const advice = "rows may be missing or old; prefer the copy of another store";
      warn(context, `${kind} ${id}: the key-value engine has lost writes: ${advice}`);
    }
    const lack = replica.kind === "region" ? await whatLacks(directory, replica) : undefined;
    if (lack !== undefined) warn(context, `region ${id}: ${lack}`);
    await exportRows(context, wireRows(replica));
    refuseKeyspace(`${kind} ${id}`, replica.descriptor.start, replica.descriptor.end);
  });
}

/** What a store that was killed had not taken out of its log yet, for people. Undefined: nothing, or the log is elsewhere. */
async function whatLacks(directory: string, { id, appliedIndex }: StoppedReplica): Promise<string | undefined> {
  const logDirectory = `${directory}/log`;
  if ((await nodeDisk.stat(logDirectory)) === undefined) return undefined;
  const log = (await inspectLog(nodeDisk, logDirectory)).groups.find(({ groupId }) => groupId === id);
  const advice = "if the store can start, start it to complete them, stop it with SIGTERM, and export again";
  if (log?.pendingInstall !== undefined) return `a snapshot was replacing the data: a part may be missing; ${advice}`;
  if (log === undefined || log.lastIndex <= appliedIndex) return undefined;
  return `the data ends at entry ${appliedIndex}, the log at ${log.lastIndex}: newest writes may be missing; ${advice}`;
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
