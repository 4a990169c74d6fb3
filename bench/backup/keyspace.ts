/** A backup and a restore of one keyspace, beside the snapshot tools of an etcd with the same keys. */
import { spawnSync } from "node:child_process";
import { rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { toLatin1 } from "@rhea/common";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import { Connection, below } from "../../e2e/harness/etcd-connection.js";
import { etcdOf } from "../etcd/subjects.js";
import { withCluster } from "../kv/subject.js";
import { number, row, say } from "../report.js";
import { checkRows, generateRows, type Row } from "./data.js";
import { MEMORY_GOAL_MIB, rheactl, timeCommand } from "./programs.js";

export const QUOTA_GIB = 8;
const SPEC = { etcd: { enabled: true } };
const PAGE_ROWS = 5_000;

export async function* rowsAt(endpoint: string): AsyncGenerator<Row> {
  const connection = new Connection(endpoint);
  try {
    for (let range = below("data"); ;) {
      const { kvs } = await connection.range({ ...range, limit: PAGE_ROWS });
      const last = kvs.at(-1);
      if (last === undefined) return;
      yield* kvs;
      range = { ...range, key: Buffer.concat([last.key, Buffer.of(0)]) };
    }
  } finally {
    connection.close();
  }
}

export function fill(endpoint: string, mb: number, concurrency = 1): Promise<string> {
  const connection = new Connection(endpoint);
  return generateRows(
    mb,
    (batch) =>
      connection.send("Txn", {
        success: batch.map(({ key, value }) => ({ requestPut: { key: toLatin1(key), value: toLatin1(value) } })),
      }),
    concurrency,
  ).finally(() => connection.close());
}

export async function keyspace(folder: string, mb: number): Promise<void> {
  const missing = ["etcd", "etcdctl", "etcdutl"].filter((name) => spawnSync(name, ["--help"]).error !== undefined);
  if (missing.length > 0) {
    say(`keyspace: skipped, because PATH has no ${missing.join(", ")}`);
    return;
  }
  const [snapshot, member, repository] = [join(folder, "etcd.db"), join(folder, "member"), join(folder, "repository")];
  const etcd = etcdOf("etcd", [`--quota-backend-bytes=${QUOTA_GIB * 2 ** 30}`]);
  const { digest, save } = await etcd.use(async ({ endpoints: [leader = ""], pids }) => ({
    digest: await fill(leader, mb),
    save: await timeCommand(
      `${etcd.name}, ${mb} MB: etcdctl snapshot save`,
      ["etcdctl", "--endpoints", leader, "snapshot", "save", snapshot],
      pids,
    ),
  }));
  say(`    the snapshot has ${number((await stat(snapshot)).size / 1e6)} MB`);
  const etcdutl = ["etcdutl", "snapshot", "restore", snapshot, "--data-dir", member] as const;
  const etcdRestore = await timeCommand(`${etcd.name}, ${mb} MB: etcdutl snapshot restore`, etcdutl, new Map());
  await rm(member, { recursive: true });

  const label = `keyspace, ${mb} MB`;
  const backup = await withCluster(async ({ cluster, pids }) => {
    const { pd } = cluster.status();
    const load = rheactl(
      pd,
      "keyspace",
      "restore",
      DEFAULT_KEYSPACE,
      snapshot,
      "--keep-revision",
      "--quota",
      `${QUOTA_GIB}Gi`,
    );
    await timeCommand(`${label}: loading etcd's snapshot`, load, pids);
    const command = rheactl(pd, "backup", "run", "--once", "--to", repository);
    return timeCommand(`${label}: backup run --once`, command, pids, MEMORY_GOAL_MIB);
  }, SPEC);
  const restore = await withCluster(async ({ cluster, pids }) => {
    const { pd, processes } = cluster.status();
    const command = rheactl(pd, "restore", "--from", repository, "--keyspace", DEFAULT_KEYSPACE, "--yes");
    const seconds = await timeCommand(`${label}: restore --keyspace`, command, pids, MEMORY_GOAL_MIB);
    const [endpoint = ""] = processes.flatMap(({ etcdAddress }) => etcdAddress ?? []);
    await checkRows("the restored keyspace", rowsAt(endpoint), digest);
    return seconds;
  }, SPEC);
  row({ name: `${label}: backup time / etcdctl's`, unit: "x", measured: backup / save, better: "less" });
  row({ name: `${label}: restore time / etcdutl's`, unit: "x", measured: restore / etcdRestore, better: "less" });
}
