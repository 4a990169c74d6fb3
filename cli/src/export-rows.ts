/** The rows of a replica as JSON lines that `import` reads, whether a running store keeps them or a stopped one. */
import type { Writable } from "node:stream";
import { RheaError } from "@rhea/common";
import type { KeptRow } from "@rhea/client";
import { jsonBytes, keyText, write } from "./output.js";

/** Writes rows as JSON lines, and then says what was damaged. */
export async function exportRows(stdout: Writable, slices: AsyncIterable<readonly KeptRow[]>): Promise<void> {
  const damaged: string[] = [];
  for await (const rows of slices) {
    const lines = rows.flatMap((row) => {
      const line = lineOf(row);
      if (line === undefined) damaged.push(keyText(row.key));
      return line === undefined ? [] : [`${JSON.stringify(line)}\n`];
    });
    await write(stdout, lines.join(""));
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
