/** Renders a local cluster's status table and usage hints for the terminal. */
import { relative } from "node:path";
import { renderTable, shellLine } from "@rhea/common";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import { describeStandby } from "../../api/index.js";
import { CHECKOUT_COMMANDS, rheactlCommand, startCommand } from "./command-names.js";
import type { LocalStatus, ProcessRow } from "./local-status.js";
import { localAddress } from "./ports.js";

const HEADINGS = ["NAME", "STATE", "PID", "ADDRESS", "STATUS", "REGIONS", "LEADERS", "ETCD", "DATA", "LOG"] as const;
/** The index of the first path column. On a narrow terminal, the paths get a separate table. */
const FIRST_PATH = HEADINGS.indexOf("DATA");
/** Any store serves every keyspace, and three fit in a line. */
const ENDPOINTS_SHOWN = 3;
/** Suggested for `rheactl keyspace proxy`. */
const PROXY_ADDRESS = shellLine([localAddress(23_790)]);

/**
 * Renders a cluster as lines: a heading, one row per process, what is planned, what is wrong. Pure.
 *
 * @param from directory to which paths below it are relative
 * @param columns characters that fit in a line
 */
export function renderStatus(status: LocalStatus, from: string, columns = Infinity): readonly string[] {
  const { cluster, problems } = status;
  const ready = cluster.conditions.find(({ type }) => type === "Ready");
  const heading = `${status.name}: ${status.isReady ? "Ready" : (ready?.reason ?? "NotReady")}; ${ready?.message ?? ""}`;
  const { earliestRestorableTime: since, latestRestorableTime: to, lastVerifiedTime = "never" } = cluster.backup ?? {};
  const isBackupFailing = cluster.conditions.some((each) => each.type === "BackupHealthy" && each.status === "False");
  const planned = cluster.plan.map(({ action, reason }) => `  next: ${action} (${reason})`);
  return [
    isBackupFailing ? `${heading}; backups are failing` : heading,
    "",
    ...renderProcesses([HEADINGS, ...status.processes.map((row) => cells(row, from))], columns),
    ...gatewayLines(status),
    ...(to === undefined
      ? []
      : ["", `backup: restorable from ${since ?? to} to ${to}; last verified: ${lastVerifiedTime}`]),
    ...(cluster.standby === undefined ? [] : ["", describeStandby(cluster.standby)]),
    ...(planned.length + problems.length > 0 ? [""] : []),
    ...planned,
    ...problems.flatMap((problem) => problemLines(problem, columns)),
  ];
}

/**
 * Things to try, with what this cluster has. Pure.
 *
 * @param file the cluster file that the operator watches; undefined if no operator stays attached
 */
export function renderHints(
  status: LocalStatus,
  file: string | undefined,
  dataDir: string | undefined,
  commands = CHECKOUT_COMMANDS,
): readonly string[] {
  const where = dataDir === undefined ? [] : ["--data-dir", dataDir];
  const rheactl = rheactlCommand(commands, ...where);
  const first = `  ${rheactl} put a 1 && ${rheactl} get a`;
  const found = `PD address: ${status.pd.join(", ")}; data, logs and settings are in ${status.dataDir}`;
  const [start, stop] = [startCommand(commands, ...where), startCommand(commands, ...where, "--stop")];
  const alone = `it keeps running without an operator: ${start} attaches one, ${stop} stops it`;
  const endpoints = status.processes.flatMap(({ etcdAddress }) => etcdAddress ?? []).slice(0, ENDPOINTS_SHOWN);
  const etcd =
    endpoints.length === 0
      ? []
      : ["it speaks etcd too:", `  etcdctl --endpoints=${shellLine([endpoints.join(",")])} put a 1`];
  const keyspaces = keyspaceHints(status, rheactl);
  if (file === undefined) return [found, alone, ...keyspaces, "", "to try:", first, ...etcd];
  const victim = status.processes.find(({ role, pid }) => role === "store" && pid !== undefined);
  return [
    found,
    ...keyspaces,
    "",
    "three things to try:",
    first,
    `  for k in b g m r w; do ${rheactl} split --key $k; done`,
    `    then set stores.replicas to 5 in ${file} and save; later set it back to 3`,
    `  kill -9 ${victim?.pid ?? "PID"}   (${victim?.name ?? "a store"}: writes continue, and it is restarted)`,
    ...etcd,
  ];
}

/** Wraps a problem, because a terminal would cut off its end, which says what to do. */
function problemLines(problem: string, columns: number): readonly string[] {
  const [first = "", ...words] = problem.split(" ");
  const lines: string[] = [];
  let line = `  ! ${first}`;
  for (const word of words) {
    const fits = line.length + 1 + word.length <= columns;
    if (!fits) lines.push(line);
    line = fits ? `${line} ${word}` : `    ${word}`;
  }
  return [...lines, line];
}

function gatewayLines({ gateway }: LocalStatus): readonly string[] {
  if (gateway === undefined) return [];
  const key = shellLine([`${gateway.url}/v1/kv/a`]);
  return ["", `HTTP API: ${gateway.url}`, `  curl -X PUT -d 1 ${key} && curl ${key}`];
}

/** Without TLS, no client certificate names the keyspace, so etcd's clients reach it through a proxy. */
function keyspaceHints({ keyspaces = [] }: LocalStatus, rheactl: string): readonly string[] {
  const [first, ...others] = keyspaces.filter((name) => name !== DEFAULT_KEYSPACE);
  if (first === undefined) return [];
  return [
    "",
    `the ETCD ports serve keyspace ${DEFAULT_KEYSPACE}; to reach ${first}${others.length === 0 ? "" : ` (likewise ${others.join(", ")})`}:`,
    `  ${rheactl} keyspace proxy ${first} --listen ${PROXY_ADDRESS} &`,
    `  etcdctl --endpoints=${PROXY_ADDRESS} put a 1`,
  ];
}

function cells(row: ProcessRow, from: string): readonly string[] {
  const shorten = (path: string) => (relative(from, path).startsWith("..") ? path : relative(from, path));
  return [
    row.name,
    row.state,
    row.pid === undefined ? "-" : String(row.pid),
    row.address,
    row.statusAddress,
    row.regions === undefined ? "-" : String(row.regions),
    row.leaders === undefined ? "-" : String(row.leaders),
    row.etcdAddress ?? "-",
    shorten(row.dataPath),
    shorten(row.logPath),
  ];
}

function renderProcesses(rows: readonly (readonly string[])[], columns: number): readonly string[] {
  const fits = (lines: readonly string[]) => lines.every((line) => line.length <= columns);
  const upTo = (end: number) => linesOf(rows.map((row) => row.slice(0, end)));
  const whole = linesOf(rows);
  if (fits(whole)) return whole;
  const paths = rows.map((row) => [row[0] ?? "", ...row.slice(FIRST_PATH)]);
  // If the table is too wide, drop the ETCD column, whose addresses also appear in the hints.
  const first = fits(upTo(FIRST_PATH)) ? upTo(FIRST_PATH) : upTo(HEADINGS.indexOf("ETCD"));
  return [...first, "", ...linesOf(paths)];
}

function linesOf([headers = [], ...rows]: readonly (readonly string[])[]): string[] {
  return renderTable(headers, rows).trimEnd().split("\n");
}
