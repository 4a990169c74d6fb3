/**
 * Exports one replica's rows as JSON lines that `import` reads, for `kept export` (data retained from a removed
 * replica) and `offline data export`.
 */
import { RheaError, bytesText, keyText } from "@rhea/common";
import { keyspaceAt, type KeptRow } from "@rhea/client";
import { startProgress, type Progress, type Reporting } from "../diagnostics.js";
import { jsonBytes, renderRecord, write } from "../output.js";
import type { ExportedCounters } from "./counters.js";

/** Shows no progress while rows are printed on a terminal, where they would run into the progress line. */
export function startExportProgress(context: Reporting, isStdout: boolean): Progress {
  return startProgress(isStdout && context.cli.openScreen !== undefined ? { ...context, progress: false } : context);
}

/**
 * Throws OPERATION_REFUSED for the range (Latin-1) of an etcd keyspace, whose rows JSON lines cannot hold. Call it
 * after {@link exportRows}, so that ordinary keys in that range can still be recovered.
 */
export function refuseKeyspace(replica: string, start: string, end: string): void {
  const name = keyspaceAt(start, end);
  if (name === undefined) return;
  const advice =
    "save it with etcdctl snapshot save, or from the stopped store with rheactl offline data export --snapshot FILE";
  throw new RheaError(
    "OPERATION_REFUSED",
    `${replica} holds the etcd keyspace ${name}, which cannot be exported as JSON lines: ${advice}`,
  );
}

/** Writes rows as JSON lines (or YAML, where asked for), the first with `counters`, and then says what was damaged. */
export async function exportRows(
  context: Reporting,
  slices: AsyncIterable<readonly KeptRow[]>,
  counters?: ExportedCounters,
): Promise<void> {
  let first = counters && { counters };
  const damaged: string[] = [];
  const progress = startExportProgress(context, true);
  let [count, bytes] = [0, 0];
  try {
    for await (const rows of slices) {
      const lines = rows.flatMap((row) => {
        const line = lineOf(row);
        if (line === undefined) {
          damaged.push(keyText(row.key));
          return [];
        }
        const text = renderRecord(context.output, { ...line, ...first });
        first = undefined;
        return [`${text}\n`];
      });
      await write(context.cli.stdout, lines.join(""));
      count += lines.length;
      for (const { key, value } of rows) bytes += key.length + (value?.length ?? 0);
      progress.show(`${count} rows exported, ${bytesText(bytes)}`);
    }
  } finally {
    progress.clear();
  }
  if (damaged.length === 0) return;
  throw new RheaError(
    "CORRUPTION",
    `${damaged.length} rows are damaged and were skipped: ${damaged.slice(0, 20).join(", ")}`,
  );
}

function lineOf({ key, value, next, ttlMs }: KeptRow): Readonly<Record<string, unknown>> | undefined {
  if (value !== null)
    return {
      ...jsonBytes("key", Buffer.from(key), false),
      ...jsonBytes("value", Buffer.from(value), false),
      ...(ttlMs > 0 && { ttlMs }),
    };
  if (next !== null) return { ...jsonBytes("sequence", Buffer.from(key), false), next };
  return undefined;
}
