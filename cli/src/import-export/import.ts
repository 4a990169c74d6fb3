/** `import`: writes the keys and sequences of JSON lines from a file or standard input. */
import { open, stat } from "node:fs/promises";
import { resolve } from "node:path";
import type { Readable } from "node:stream";
import { RheaError, bytesText } from "@rhea/common";
import { bulkTimeoutMs, optionalNumber, printText, type CommandContext } from "../commands/context.js";
import type { BytesOptions } from "../commands/data.js";
import { withDiskSpaceWarnings } from "../commands/disk-space.js";
import { progressBar, startProgress, type Progress } from "../diagnostics.js";
import { AtomicImport } from "./atomic-import.js";
import { raiseCounters, type ExportedCounters } from "./counters.js";
import { ForeignExports, type NumberedLine } from "./foreign-exports.js";
import { readLines, type Line } from "./lines.js";
import { parseRecord, quoteName } from "./record.js";
import { WriteQueue, isOutage } from "./write-queue.js";

/** How many failed lines, and how many unknown field names, are shown one by one. */
const MAX_SHOWN = 20;

interface ImportOptions extends BytesOptions {
  /** Calls in flight; default 256. */
  readonly concurrency?: string;
  /** Leaves keys alone that have a value. */
  readonly ifAbsent?: boolean;
  /** Whether to recognize Consul's and etcd's exports; default true. */
  readonly detect?: boolean;
  /** Whether an export's `counters` make the counters jump ahead; default true. */
  readonly counters?: boolean;
  /** Writes one transaction, after a preview. */
  readonly atomic?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

interface Input {
  /** As it was given. Absent for standard input. */
  readonly path?: string;
  readonly stream: Readable;
  /** Unknown for a pipe. */
  readonly totalBytes?: number | undefined;
}

/** Counts the outcomes of lines and reports problems on standard error. */
class ImportReport {
  imported = 0;
  failed = 0;
  /** The import then stops reading: a long file would otherwise take hours to fail. */
  hasTimedOut = false;
  readonly progress: Progress;
  readonly #ignoredNames = new Set<string>();
  #firstError: RheaError | undefined;
  #maybeApplied = false;

  constructor(context: CommandContext) {
    this.progress = startProgress(context);
  }

  fail(line: number, error: RheaError, lineCount = 1): void {
    const { code, message, details } = error;
    if (this.failed < MAX_SHOWN) this.progress.warn(`line ${line}: ${code}: ${message}`, { line, code });
    this.failed += lineCount;
    this.hasTimedOut ||= isOutage(error);
    this.#firstError ??= error;
    this.#maybeApplied ||= details.maybeApplied === true;
  }

  ignoreField(line: number, field: string): void {
    if (this.#ignoredNames.has(field) || this.#ignoredNames.size >= MAX_SHOWN) return;
    this.#ignoredNames.add(field);
    const message = `unknown field ${quoteName(field)} is not imported, here or on later lines: see rheactl import --help`;
    this.progress.warn(`line ${line}: ${message}`, { line, field });
  }

  throwIfFailed(): void {
    if (this.#firstError === undefined) return;
    const { code, message } = this.#firstError;
    const summary = `import: ${this.failed} of ${this.imported + this.failed} records failed, the first with: ${message}`;
    if (!this.#maybeApplied) throw new RheaError(code, summary);
    const advice = "unanswered writes may still take effect, even after later lines: run the import again";
    throw new RheaError(code, `${summary}; ${advice}`, { details: { maybeApplied: true } });
  }
}

/** Imports. Lines with errors are named and skipped; the command then ends with the first error's code. */
export async function importLines(
  context: CommandContext,
  file: string | undefined,
  options: ImportOptions,
): Promise<void> {
  if (options.atomic === true) return importAtomically(context, file, options);
  if (options.dryRun === true || options.yes === true)
    throw new RheaError("INVALID_ARGUMENT", "import: --dry-run and --yes need --atomic");
  const concurrency = optionalNumber(options.concurrency, "--concurrency") ?? 256;
  const { cli } = context;
  const input = await openInput(cli, file);
  const startMs = cli.now();
  const report = new ImportReport(context);
  try {
    const client = await context.client();
    const queue = new WriteQueue(client, {
      concurrency,
      isIfAbsent: options.ifAbsent === true,
      timeoutMs: bulkTimeoutMs(context),
      onResult({ lineNumber, lineCount }, error) {
        if (error === undefined) report.imported += lineCount;
        else report.fail(lineNumber, error, lineCount);
      },
    });
    const onCounters = async (counters: ExportedCounters) =>
      options.counters === false ? 0 : raiseCounters(client, counters, Date.now(), (why) => report.progress.warn(why));
    const lines = linesOf(context, report, input, options);
    const written = queueLines(lines, queue, report, { isBase64: options.base64 === true, onCounters }).finally(() =>
      queue.drain(),
    );
    await withDiskSpaceWarnings(client.admin, report.progress, written);
  } finally {
    report.progress.clear();
    if (input.path !== undefined) input.stream.destroy();
  }
  const seconds = Math.round((cli.now() - startMs) / 10) / 100;
  const { imported, failed } = report;
  await printText(
    context,
    { imported, failed, seconds },
    `imported ${imported} records, ${failed} failed, ${seconds} s\n`,
  );
  report.throwIfFailed();
}

/** Leaves the counters alone: making them jump would end the watches of the services that the values are for. */
async function importAtomically(
  context: CommandContext,
  file: string | undefined,
  options: ImportOptions,
): Promise<void> {
  const input = await openInput(context.cli, file);
  if (input.path === undefined && options.yes !== true && options.dryRun !== true)
    throw new RheaError(
      "INVALID_ARGUMENT",
      "import: --atomic cannot tell whether a pipe has ended early: give it a file, or add --yes",
    );
  const report = new ImportReport(context);
  const atomic = new AtomicImport({
    isIfAbsent: options.ifAbsent === true,
    isDryRun: options.dryRun === true,
    isAsking: options.yes !== true,
  });
  const reading = { isBase64: options.base64 === true, onCounters: () => Promise.resolve(0) };
  try {
    await queueLines(
      linesOf(context, report, input, options),
      { add: async (record) => atomic.add(record) },
      report,
      reading,
    );
  } finally {
    report.progress.clear();
    if (input.path !== undefined) input.stream.destroy();
  }
  if (report.failed > 0)
    throw new RheaError(
      "INVALID_ARGUMENT",
      `import: nothing was written, because ${report.failed} of the lines failed`,
    );
  if (atomic.isEmpty)
    throw new RheaError("INVALID_ARGUMENT", "import: nothing was written, because the input has no keys");
  await atomic.finish(context, await context.client());
}

function linesOf(context: CommandContext, report: ImportReport, input: Input, { base64, detect }: ImportOptions) {
  const chunks = readLines(withProgress(context, report, input), input.path ?? "standard input");
  const warn = (line: number, message: string) => report.progress.warn(`line ${line}: ${message}`, { line });
  return numberLines(chunks, base64 === true || detect === false ? undefined : new ForeignExports(warn));
}

/** Progress counts the bytes read, which are ahead of those written by at most the write queue. */
async function* withProgress(context: CommandContext, report: ImportReport, { stream, totalBytes }: Input) {
  const show = (text: string) => report.progress.show(`${text}; ${report.imported} imported, ${report.failed} failed`);
  const update = progressBar(context, { show }, "importing", bytesText);
  let doneBytes = 0;
  for await (const chunk of stream as AsyncIterable<string | Uint8Array>) {
    update(doneBytes, totalBytes);
    yield chunk;
    doneBytes += Buffer.byteLength(chunk);
  }
}

async function* numberLines(
  chunks: AsyncIterable<readonly Line[]>,
  foreign: ForeignExports | undefined,
): AsyncGenerator<NumberedLine[]> {
  let count = 0;
  for await (const lines of chunks) {
    const numbered = lines.map((line): NumberedLine => [++count, line]);
    yield foreign === undefined ? numbered : numbered.flatMap((one) => foreign.push(...one));
  }
  if (foreign !== undefined) yield foreign.flush();
}

async function queueLines(
  chunks: AsyncIterable<readonly NumberedLine[]>,
  queue: Pick<WriteQueue, "add">,
  report: ImportReport,
  { isBase64, onCounters }: { isBase64: boolean; onCounters: (counters: ExportedCounters) => Promise<number> },
): Promise<void> {
  let sequenceMargin = 0;
  for await (const lines of chunks) {
    for (const [lineNumber, line] of lines) {
      if (report.hasTimedOut) {
        const message = `stopped before line ${lineNumber}, because the cluster does not accept writes: run the import again`;
        report.progress.warn(message, { line: lineNumber });
        return;
      }
      try {
        if (typeof line !== "string") throw line;
        if (line.trim() === "") continue;
        const { record, ignored, counters } = parseRecord(line, isBase64);
        for (const field of ignored) report.ignoreField(lineNumber, field);
        if (counters !== undefined) sequenceMargin = Math.max(sequenceMargin, await onCounters(counters));
        if (record.kind === "key") await queue.add(record, lineNumber);
        else
          await queue.add(
            { ...record, next: Math.min(record.next + sequenceMargin, Number.MAX_SAFE_INTEGER) },
            lineNumber,
          );
      } catch (thrown) {
        report.fail(lineNumber, RheaError.from(thrown));
      }
    }
  }
}

async function openInput({ cwd, stdin }: CommandContext["cli"], file: string | undefined): Promise<Input> {
  if (file === undefined || file === "-") return { stream: stdin };
  const path = resolve(cwd, file);
  try {
    const stats = await stat(path);
    if (stats.isDirectory()) throw new RheaError("INVALID_ARGUMENT", "it is a directory");
    return {
      path: file,
      stream: (await open(path)).createReadStream(),
      totalBytes: stats.isFile() ? stats.size : undefined,
    };
  } catch (cause) {
    const reason = RheaError.from(cause).message;
    throw new RheaError("INVALID_ARGUMENT", `import: ${file} cannot be read: ${reason}`, { cause });
  }
}
