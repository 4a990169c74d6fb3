/** `top`: asks PD again and again, and draws what it says. */
import { RheaError } from "@rhea/common";
import type { Admin } from "@rhea/client";
import { operationJson } from "../commands/cluster.js";
import { interruptible, isTransient, printText, wholeNumber, type CommandContext } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import type { CliEnvironment, Screen } from "../environment.js";
import { durationText } from "../output.js";
import { renderFrame } from "./frame.js";
import { viewOf, type Look, type TopView } from "./view.js";

/** Drawing does not wait for PD, so the frame follows the window's size and admits its age. */
const DRAW_MS = 200;
/** An answer that is this late is called missing. */
const LATE_MS = 2_000;

export interface TopOptions {
  readonly once?: boolean;
  readonly interval: string;
  readonly limit: string;
}

/** Runs until the user quits. Prints one frame instead with `--once`, without a terminal, or as JSON or YAML. */
export async function top(context: CommandContext, options: TopOptions): Promise<void> {
  const { cli, output } = context;
  const intervalMs = durationMs(options.interval, "--interval", { bare: "s", minMs: 1_000, maxMs: 3_600_000 });
  const limit = wholeNumber(options.limit, "--limit");
  const admin = await context.admin();
  const { openScreen } = cli;
  if (options.once === true || output !== "table" || openScreen === undefined) {
    const view = viewOf(await look(admin), limit);
    const json = { ...view, operations: view.operations.map(operationJson) };
    await printText(context, json, `${renderFrame(view).join("\n")}\n`);
    return;
  }
  await interruptible(cli, async (stop) => {
    const screen = openScreen(() => stop.abort());
    try {
      await watch(cli, screen, async () => viewOf(await look(admin, stop.signal), limit), intervalMs, stop.signal);
    } finally {
      stop.abort();
      screen.close();
    }
  });
}

async function look(admin: Admin, signal?: AbortSignal): Promise<Look> {
  const stores = await admin.stores({ signal });
  const operations = await admin.operations({ signal });
  const pages = [];
  let startKey: Uint8Array | undefined;
  do {
    const page = await admin.regions({ startKey, withHealth: true, signal });
    pages.push(page);
    startKey = page.routes.at(-1)?.region?.endKey;
  } while (startKey !== undefined && startKey.length > 0);
  return {
    stores,
    operations,
    routes: pages.flatMap(({ routes }) => routes),
    health: pages.flatMap(({ health }) => health),
  };
}

/** Keeps the last view on the screen while PD is away. Throws an error that will not pass. */
async function watch(
  cli: CliEnvironment,
  screen: Screen,
  ask: () => Promise<TopView>,
  intervalMs: number,
  signal: AbortSignal,
): Promise<void> {
  const last: { view?: TopView; atMs: number; error?: RheaError | undefined } = { atMs: cli.now() };
  /** When to ask next; never while a question is open. */
  let dueMs = cli.now();
  while (!signal.aborted) {
    if (last.error !== undefined && !isTransient(last.error) && last.error.code !== "PD_RECORDS_LOST") throw last.error;
    if (cli.now() >= dueMs) {
      dueMs = Infinity;
      void ask()
        .then(
          (view) => Object.assign(last, { view, atMs: cli.now(), error: undefined }),
          (thrown: unknown) => (last.error = RheaError.from(thrown)),
        )
        .then(() => (dueMs = cli.now() + intervalMs));
    }
    const ageMs = cli.now() - last.atMs;
    const isMissing = last.view === undefined || last.error !== undefined || ageMs > intervalMs + LATE_MS;
    const what = last.view === undefined ? "waiting for PD" : `PD does not answer; this is ${durationText(ageMs)} old`;
    const notice = last.error === undefined ? what : `${what}: ${last.error.message}`;
    screen.draw(renderFrame(last.view, isMissing ? notice : undefined, screen.size()));
    await cli.sleep(DRAW_MS, signal);
  }
}
