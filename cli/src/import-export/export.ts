/** `export`: streams the keys and sequences of a running cluster as JSON lines that `import` reads. */
import { resolve } from "node:path";
import { RheaError, toLatin1 } from "@rhea/common";
import type { RheaClient, SequencesOptions } from "@rhea/client";
import { interruptible, printText, type CommandContext } from "../commands/context.js";
import { rangeOf, type BytesOptions, type RangeOptions } from "../commands/data.js";
import { scanEntries } from "../commands/scan-entries.js";
import { warn } from "../diagnostics.js";
import { jsonBytes, write, writeLines } from "../output.js";
import { readCounters } from "./counters.js";
import { withOutputFile } from "./output-file.js";
import { startExportProgress } from "./replica-rows.js";

const MAX_ATTEMPTS = 5;

interface ExportOptions extends RangeOptions, BytesOptions {
  readonly sequences: boolean;
  readonly consistent: boolean;
  readonly counters: boolean;
}

interface Counts {
  keys: number;
  sequences: number;
}

/** Exports to `file`, or to standard output with the summary on standard error. */
export async function exportLines(
  context: CommandContext,
  file: string | undefined,
  options: ExportOptions,
): Promise<void> {
  const { cli } = context;
  const isStdout = file === undefined || file === "-";
  if (isStdout && context.output === "yaml")
    throw new RheaError("INVALID_ARGUMENT", "export writes JSON lines only: for YAML use scan -o yaml");
  const range = rangeOf(options);
  const client = await context.client();

  const counts: Counts = { keys: 0, sequences: 0 };
  const progress = startExportProgress(context, isStdout);
  const exportTo = (append: (text: string) => Promise<void>, signal?: AbortSignal): Promise<void> =>
    writeLines(readRecords(context, client, { ...range, signal }, options, counts), JSON.stringify, (text) => {
      progress.show(describe(counts));
      return append(text);
    }).finally(() => progress.clear());
  let attempts = 0;
  const mayRestart = (error: unknown): boolean => {
    if (RheaError.from(error).code !== "SNAPSHOT_EXPIRED" || ++attempts === MAX_ATTEMPTS) return false;
    warn(context, "a store failed while it held a part of the snapshot: starting again");
    return true;
  };
  if (isStdout) await exportTo((text) => write(cli.stdout, text));
  else
    await interruptible(cli, ({ signal }) =>
      withOutputFile(resolve(cli.cwd, file), (append) => exportTo(append, signal), mayRestart),
    );

  const notIncluded = [...(options.sequences ? [] : ["sequences"]), "etcd keyspaces", "locks", "cluster settings"];
  const summary = `${describe(counts)}; not included: ${notIncluded.join(", ")}`;
  if (isStdout) warn(context, summary, { ...counts });
  else await printText(context, { file, ...counts, notIncluded }, `${summary}\n`);
}

const describe = ({ keys, sequences }: Counts): string => `exported ${keys} keys and ${sequences} sequences`;

/** Sequences come last, so that each is beyond every number that an exported key took from it. */
async function* readRecords(
  context: CommandContext,
  client: RheaClient,
  range: SequencesOptions,
  options: ExportOptions,
  counts: Counts,
): AsyncGenerator<object> {
  const field = (name: string, bytes: Buffer): object =>
    options.base64 === true ? { [`${name}Base64`]: bytes.toString("base64") } : jsonBytes(name, bytes, false);
  const bound = (key: SequencesOptions["start"] = ""): string => toLatin1(Buffer.from(key));
  const bounds = { start: bound(range.start), end: bound(range.end) };
  // Part of the first record, so that every line stays a key or a sequence.
  let counters = options.counters ? await readCounters(client, bounds, Date.now()) : undefined;
  counts.keys = 0;
  for await (const { key, value, ttlMs } of scanEntries(client, {
    ...range,
    consistent: options.consistent,
  })) {
    counts.keys++;
    yield { ...field("key", key), ...field("value", value), ttlMs, counters };
    counters = undefined;
  }
  if (!options.sequences) return;
  for await (const { key, next } of client.sequences(range)) {
    counts.sequences++;
    yield { ...field("sequence", key), next, counters };
    counters = undefined;
  }
}
