/** Warnings and progress on standard error. With `-o json` or `yaml` they are structured records, as errors are. */
import type { Writable } from "node:stream";
import { durationText } from "@rhea/common";
import { renderRecord, type OutputFormat } from "./output.js";

const REDRAW_MS = 250;
/** The interval between progress reports without a terminal, where each adds a line of output. */
const LINE_MS = 2_000;
/** Leaves space for the rate and the time left in 80 columns. */
const BAR_WIDTH = 10;
/** An estimate from a shorter time is mostly noise. */
const ESTIMATE_AFTER_MS = 2_000;
/** The rate covers the last one to two such windows, because a long load slows down as the data grows. */
const RATE_WINDOW_MS = 30_000;

/** Where a command prints, and how. */
export interface Reporting {
  /** The part of the `CliEnvironment` that printing needs. */
  readonly cli: {
    readonly stdout: Writable;
    readonly stderr: Writable;
    readonly isTerminal: boolean;
    readonly openScreen?: unknown;
    now(): number;
  };
  readonly output: OutputFormat;
  /** `--progress` or `--no-progress`; absent: on a terminal. */
  readonly progress?: boolean | undefined;
}

type Fields = Readonly<Record<string, string | number>>;

function writeDiagnostic(
  { cli, output }: Reporting,
  kind: "warning" | "progress",
  message: string,
  fields?: Fields,
): void {
  cli.stderr.write(`${output === "table" ? message : renderRecord(output, { [kind]: { message, ...fields } })}\n`);
}

/** Prints a warning. `fields` repeat parts of the message for structured output. */
export function warn(context: Reporting, message: string, fields?: Fields): void {
  writeDiagnostic(context, "warning", message, fields);
}

/** The progress of long work. */
export interface Progress {
  /** Rate-limited, so it can be called often. */
  show(message: string): void;
  /** As {@link warn}, without running into the progress line. */
  warn(message: string, fields?: Fields): void;
  /** Takes the line off the terminal. Call it before a result or an error is printed. */
  clear(): void;
}

/** On a terminal, progress is one line that is redrawn; elsewhere it is lines, and only if asked for. */
export function startProgress(context: Reporting): Progress {
  const { cli, progress: isWanted = cli.isTerminal } = context;
  let dueMs = -Infinity;
  let isDrawn = false;
  const clear = (): void => {
    if (isDrawn) cli.stderr.write("\r\x1b[K");
    isDrawn = false;
  };
  return {
    show(message) {
      if (!isWanted || cli.now() < dueMs) return;
      dueMs = cli.now() + (cli.isTerminal ? REDRAW_MS : LINE_MS);
      isDrawn = cli.isTerminal;
      // Wrapping is off meanwhile: a line that has wrapped cannot be drawn over.
      if (isDrawn) cli.stderr.write(`\r\x1b[K\x1b[?7l${message}\x1b[?7h`);
      else writeDiagnostic(context, "progress", message);
    },
    warn(message, fields) {
      clear();
      warn(context, message, fields);
    },
    clear,
  };
}

/**
 * Starts a bar for one phase of the work, such as `loading [==      ] 25% 2.0 MiB of 8.0 MiB, 1.0 MiB/s, 6 s left`, and
 * returns the function that updates it. `total` may be an estimate; without it, only the amount and the rate are shown.
 * `format` prints an amount, as `bytesText` does.
 */
export function progressBar(
  { cli }: Reporting,
  progress: Pick<Progress, "show">,
  label: string,
  format: (amount: number) => string = String,
): (done: number, total: number | undefined) => void {
  const measure = rateMeter(cli.now());
  return (done, total) => {
    const perSecond = measure(cli.now(), done);
    const rate = perSecond >= 1 ? `, ${format(Math.round(perSecond))}/s` : "";
    if (total === undefined) {
      progress.show(`${label} ${format(done)}${rate}`);
      return;
    }
    const ratio = done >= total ? 1 : done / total;
    const bar = cli.isTerminal ? ` [${"=".repeat(Math.floor(ratio * BAR_WIDTH)).padEnd(BAR_WIDTH)}]` : "";
    const hasEstimate = perSecond > 0 && ratio < 1;
    const left = hasEstimate ? `, ${durationText(Math.max(1, (total - done) / perSecond) * 1_000)} left` : "";
    const amounts = `${format(done)} of ${format(Math.max(done, total))}`;
    progress.show(`${label}${bar} ${Math.floor(ratio * 100)}% ${amounts}${rate}${left}`);
  };
}

/** Returns a function that takes the amount done so far, and gives the recent amount per second, or 0 at first. */
function rateMeter(startMs: number): (atMs: number, done: number) => number {
  let older = { atMs: startMs, done: 0 };
  let newer = older;
  return (atMs, done) => {
    if (atMs - newer.atMs >= RATE_WINDOW_MS) [older, newer] = [newer, { atMs, done }];
    return atMs - startMs < ESTIMATE_AFTER_MS ? 0 : ((done - older.done) * 1_000) / (atMs - older.atMs);
  };
}
