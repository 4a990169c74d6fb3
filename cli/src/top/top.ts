/** `rheactl top`: polls PD and redraws the terminal. */
import { RheaError, durationText } from "@rhea/common";
import type { Admin } from "@rhea/client";
import { scanCluster } from "@rhea/dashboard/cluster";
import { operationJson } from "../commands/cluster.js";
import { interruptible, isTransient, printText, wholeNumber, type CommandContext } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import type { CliEnvironment, Screen } from "../environment.js";
import { renderFrame } from "./frame.js";
import { viewOf, type ClusterState, type TopView } from "./view.js";

/** Drawing does not wait for PD, so the frame follows the window's size and shows the age of its data. */
const DRAW_MS = 200;
/** PD is reported as unreachable once its response is this late. */
const LATE_MS = 2_000;

export interface TopOptions {
  readonly once?: boolean;
  readonly interval: string;
  readonly limit: string;
}

/** Runs until the user quits. Prints one frame instead with `--once`, without a terminal, or as JSON or YAML. */
export async function top(context: CommandContext, options: TopOptions): Promise<void> {
  const { cli, output } = context;
  const intervalMs = durationMs(options.interval, "--interval", { minMs: 1_000, maxMs: 3_600_000 });
  const limit = wholeNumber(options.limit, "--limit");
  const admin = await context.admin();
  const { openScreen } = cli;
  if (options.once === true || output !== "table" || openScreen === undefined) {
    const view = viewOf(await poll(admin), limit);
    const json = { ...view, operations: view.operations.map(operationJson) };
    await printText(context, json, `${renderFrame(view).join("\n")}\n`);
    return;
  }
  await interruptible(cli, async (stop) => {
    const screen = openScreen(() => stop.abort());
    try {
      await watch(cli, screen, async () => viewOf(await poll(admin, stop.signal), limit), intervalMs, stop.signal);
    } finally {
      stop.abort();
      screen.close();
    }
  });
}

async function poll(admin: Admin, signal?: AbortSignal): Promise<ClusterState> {
  const operations = await admin.operations({ signal });
  return { operations, ...(await scanCluster(admin, { signal })) };
}

/** Keeps the last view on the screen while PD is unreachable. Throws any error that is not transient. */
async function watch(
  cli: CliEnvironment,
  screen: Screen,
  load: () => Promise<TopView>,
  intervalMs: number,
  signal: AbortSignal,
): Promise<void> {
  const last: { view?: TopView; atMs: number; error?: RheaError | undefined } = { atMs: cli.now() };
  /** When to poll next; Infinity while a poll is in flight. */
  let dueMs = cli.now();
  while (!signal.aborted) {
    if (last.error !== undefined && !isTransient(last.error) && last.error.code !== "PD_RECORDS_LOST") throw last.error;
    if (cli.now() >= dueMs) {
      dueMs = Infinity;
      void load()
        .then(
          (view) => Object.assign(last, { view, atMs: cli.now(), error: undefined }),
          (thrown: unknown) => (last.error = RheaError.from(thrown)),
        )
        .then(() => (dueMs = cli.now() + intervalMs));
    }
    const ageMs = cli.now() - last.atMs;
    const isStale = last.view === undefined || last.error !== undefined || ageMs > intervalMs + LATE_MS;
    const what = last.view === undefined ? "waiting for PD" : `PD does not answer; this is ${durationText(ageMs)} old`;
    const notice = last.error === undefined ? what : `${what}: ${last.error.message}`;
    screen.draw(renderFrame(last.view, isStale ? notice : undefined, screen.size()));
    await cli.sleep(DRAW_MS, signal);
  }
}
