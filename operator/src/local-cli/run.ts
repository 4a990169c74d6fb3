/** Starts or adopts the cluster and shows it, in the foreground or with `--once`. */
import { relative, resolve } from "node:path";
import type { Dashboard, OperatorEvent } from "@rhea/dashboard";
import {
  defaultClusterFile,
  renderHints,
  renderStatus,
  startLocalCluster,
  type LocalStatus,
} from "../platforms/process/index.js";
import { addressesLine } from "./addresses.js";
import type { Installation, Options } from "./command.js";
import { startLocalDashboard } from "./dashboard.js";
import { createScreen } from "./screen.js";
import { stopRequest } from "./stop-request.js";

const ONCE_TIMEOUT_MS = 120_000;
/** Events that are kept for the dashboard. */
const MAX_EVENTS = 50;

/**
 * Resolves when the cluster has stopped or, with `--once`, is Ready. `shutdown` resolves with the name of a signal.
 * `throwaway` is the notice of a cluster whose data the caller deletes, and selects the memory engine.
 */
export async function runCluster(
  options: Options,
  installation: Installation,
  shutdown: Promise<string>,
  throwaway?: readonly string[],
): Promise<void> {
  const { commands, programs, defaultDataDir, defaultFile } = installation;
  const { dataDir, portBase, once = false, json = false } = options;
  const [named] = options.files;
  const stopRequested = stopRequest(shutdown);
  const place = options.moved === true ? "moved" : options.copied === true ? "copied" : undefined;
  const file = shorten(named ?? defaultClusterFile({ dataDir, commands, place }, defaultFile));
  // A closed terminal or pipe must not cut the orderly stop short.
  for (const output of [process.stdout, process.stderr]) output.on("error", () => undefined);
  const screen = createScreen(json ? process.stderr : process.stdout);
  const shownDataDir = resolve(dataDir) === resolve(defaultDataDir) ? undefined : dataDir;
  let dashboard: Dashboard | undefined;
  const render = (status: LocalStatus, columns?: number) => [
    ...renderStatus(status, process.cwd(), columns),
    "",
    ...(dashboard === undefined ? [] : [`dashboard: ${dashboard.url}`]),
    ...renderHints(status, once ? undefined : file, shownDataDir, commands),
    ...(throwaway ?? []),
  ];
  const events: OperatorEvent[] = [];
  const isLive = screen.isLive && !once && !json;
  const cluster = await startLocalCluster({
    dataDir,
    source: { file },
    namedFile: named === undefined ? undefined : resolve(named),
    place,
    portBase,
    engine: throwaway && "memory",
    gateway: options.gateway,
    programs,
    commands,
    killOnExit: once ? "unless-adopted" : true,
    onEvent(line) {
      screen.event(line);
      if (events.push({ atMs: Date.now(), message: line }) > MAX_EVENTS) events.shift();
    },
    ...(isLive ? { onStatus: (status) => screen.draw(render(status, screen.columns())) } : {}),
  });
  const stopped = stopRequested.then(async (reason) => {
    const fate = throwaway ? "its data is deleted" : `data is kept in ${cluster.dataDir}`;
    screen.event(`${reason}: stopping the stores, then the placement driver; ${fate}`);
    await cluster.stop();
  });
  // A program that waits for Ready must learn of a failure. For a person, the operator keeps trying.
  const ready = cluster.ready(ONCE_TIMEOUT_MS).catch((error: unknown) => {
    if (once || json) throw error;
  });
  try {
    if (!once) dashboard = await startLocalDashboard(cluster, commands.rheactl, events);
    const status = await Promise.race([ready, stopped]);
    if (status !== undefined && json) process.stdout.write(addressesLine(status));
    else if (status !== undefined && !isLive) {
      const scaling = once ? [`to scale it, set stores.replicas in ${file} and run the same command again`] : [];
      screen.print(["", ...render(status), ...scaling, ""]);
    }
    if (!once) await Promise.race([stopped, cluster.failure]);
  } finally {
    screen.close();
    await Promise.all([dashboard?.close(), once ? cluster.detach() : cluster.stop()]);
  }
}

/** Makes a path relative if it is below the current directory, else absolute. */
function shorten(path: string): string {
  const fromHere = relative(process.cwd(), path);
  return fromHere === "" || fromHere.startsWith("..") ? resolve(path) : fromHere;
}
