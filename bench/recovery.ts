/** `npm run bench -- recovery`: how fast a backup is restored and a lost store is replaced. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import { until } from "../e2e/harness/process.js";
import { checkRows, generateRows, type Row } from "./backup/data.js";
import { QUOTA_GIB, fill, rowsAt } from "./backup/keyspace.js";
import { MEMORY_GOAL_MIB, buildAt, start, timeCommand, waitUntilIdle, type Build } from "./backup/programs.js";
import { withCluster, type LocalSubject } from "./kv/subject.js";
import { Monitor, storesOf } from "./large/monitor.js";
import { atLeast, atMost } from "./large/scenario.js";
import { refuse, say, sayMachine, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({
  options: {
    mb: { type: "string", default: "1074" },
    only: { type: "string", default: "native,keyspace" },
    baseline: { type: "string" },
    archives: { type: "string" },
  },
});
const mb = wholeNumber("mb", flags.mb);
const current = buildAt(fileURLToPath(new URL("..", import.meta.url)));
const baseline = flags.baseline === undefined ? undefined : buildAt(flags.baseline);
const archives = flags.archives ?? mkdtempSync(join(tmpdir(), "rhea-bench-"));
if (flags.archives === undefined) process.once("exit", () => rmSync(archives, { recursive: true }));

const LIMIT_MS = 3_600_000;
/** Rates, as multiples of those of release 0.4.0. */
const GOALS = { restore: 2.5, replacement: 1.5 } as const;

interface Kind {
  readonly name: string;
  readonly restoreFlags: readonly string[];
  /** Returns the digest of the rows. */
  write(subject: LocalSubject): Promise<string>;
  read(subject: LocalSubject): AsyncIterable<Row>;
}

const endpointOf = (subject: LocalSubject): string => storesOf(subject)[0]?.etcdAddress ?? "";

const KINDS: readonly Kind[] = [
  {
    name: "native",
    restoreFlags: [],
    write: ({ client }) => generateRows(mb, (batch) => client.putAll(batch), 32),
    read: ({ client }) => client.iterator(),
  },
  {
    name: "keyspace",
    restoreFlags: ["--keyspace", DEFAULT_KEYSPACE],
    async write(subject) {
      await subject.client.admin.keyspaces.create(DEFAULT_KEYSPACE, { settings: { quotaBytes: QUOTA_GIB * 2 ** 30 } });
      return fill(endpointOf(subject), mb, 4);
    },
    read: (subject) => rowsAt(endpointOf(subject)),
  },
];
const chosen = flags.only
  .split(",")
  .map((only) => KINDS.find(({ name }) => name === only) ?? refuse("only", only, "native, keyspace"));

function withEmptyCluster<T>({ programs }: Build, kind: Kind, use: (subject: LocalSubject) => Promise<T>): Promise<T> {
  const run = async (subject: LocalSubject): Promise<T> => {
    await subject.client.deleteRange({ all: true });
    return use(subject);
  };
  return withCluster(run, { etcd: { enabled: kind.name === "keyspace" } }, { programs });
}

/** The older build writes the archive, so that both can read it. */
async function prepareArchive(kind: Kind): Promise<{ path: string; digest: string }> {
  const [path, build] = [join(archives, `${kind.name}-${mb}`), baseline ?? current];
  if (!existsSync(`${path}.digest`)) {
    mkdirSync(archives, { recursive: true });
    await withEmptyCluster(build, kind, async (subject) => {
      const digest = await kind.write(subject);
      await start(build.rheactl(subject.cluster.status().pd, "backup", "run", "--once", "--to", path)).ended;
      writeFileSync(`${path}.digest`, digest);
    });
  }
  return { path, digest: readFileSync(`${path}.digest`, "utf8") };
}

/** Returns the seconds from the start of the new store until every region has its replicas again. */
async function replaceStore(subject: LocalSubject): Promise<number> {
  const { client, cluster } = subject;
  await waitUntilIdle(subject.pids);
  const [victim] = storesOf(subject).sort((a, b) => (a.leaders ?? 0) - (b.leaders ?? 0));
  if (victim === undefined) throw new Error("no store is running");
  const known = new Set(storesOf(subject).map(({ name }) => name));
  const [route] = (await client.admin.regions()).routes;
  const oldIds = new Set(route?.region?.peers.map(({ storeId }) => storeId));
  cluster.kill(victim.name, "SIGKILL");
  renameSync(victim.dataPath, join(cluster.dataDir, "../lost"));
  const added = () => storesOf(subject).find(({ name }) => !known.has(name));
  await cluster.until("a new store starts", LIMIT_MS, () => added() !== undefined);
  const beginMs = performance.now();
  const isRepaired = async (): Promise<boolean> => {
    await sleep(200);
    const { routes, health } = await client.admin.regions({ withHealth: true });
    const hasNewPeers = routes.every(({ region }) => region?.peers.some(({ storeId }) => !oldIds.has(storeId)));
    return hasNewPeers && health.every(({ fullyReplicated }) => fullyReplicated);
  };
  await until(`${victim.name} is replaced`, isRepaired, LIMIT_MS);
  return (performance.now() - beginMs) / 1000;
}

/** Returns rates in MB/s. */
async function measure(label: string, build: Build, kind: Kind): Promise<{ restore: number; replacement: number }> {
  const { path, digest } = await prepareArchive(kind);
  return withEmptyCluster(build, kind, async (subject) => {
    const monitor = new Monitor(subject);
    await monitor.poll();
    const command = build.rheactl(
      subject.cluster.status().pd,
      "restore",
      "--from",
      path,
      "--yes",
      ...kind.restoreFlags,
    );
    const restore = mb / (await timeCommand(`${label}: restore`, command, subject.pids, MEMORY_GOAL_MIB));
    await monitor.poll();
    atLeast(`${label}: restore rate`, restore, "MB/s");
    atMost(`${label}: elections during the restore`, monitor.elections, "", 0);
    const replacement = mb / (await replaceStore(subject));
    atLeast(`${label}: replacement rate`, replacement, "MB/s");
    await checkRows("the restored data", kind.read(subject), digest);
    return { restore, replacement };
  });
}

sayMachine(`recovery: ${mb} MB on 3 stores on this machine`);
for (const kind of chosen) {
  const rates = await measure(kind.name, current, kind);
  if (baseline === undefined) continue;
  const before = await measure(`baseline, ${kind.name}`, baseline, kind);
  for (const step of ["restore", "replacement"] as const)
    atLeast(`${kind.name}: ${step} rate / the baseline's`, rates[step] / before[step], "x", GOALS[step]);
  say("");
}
