/** A backup and a restore of native keys, beside an export and an import of the same keys. */
import { open, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { withCluster } from "../kv/subject.js";
import { row } from "../report.js";
import { checkRows, generateRows } from "./data.js";
import { MEMORY_GOAL_MIB, rheactl, timeCommand } from "./programs.js";

/** Linear growth is 1. The rest allows for the variation between runs. */
const LINEARITY_GOAL = 1.2;

type Seconds = Record<"import" | "backup" | "export" | "restore", number>;

/** Writes the file that an export of the data would give. */
async function writeInput(path: string, mb: number): Promise<{ digest: string; bytes: number }> {
  const file = await open(path, "w");
  try {
    const digest = await generateRows(mb, (batch) =>
      file.appendFile(
        batch
          .map(({ key, value }) => `{"key":"${key.toString()}","valueBase64":"${value.toString("base64")}"}\n`)
          .join(""),
      ),
    );
    await file.sync();
    return { digest, bytes: (await file.stat()).size };
  } finally {
    await file.close();
  }
}

async function measureSize(folder: string, mb: number): Promise<Seconds> {
  const [file, repository] = [join(folder, "data.jsonl"), join(folder, "repository")];
  const { digest, bytes } = await writeInput(file, mb);
  const seconds: Seconds = { import: NaN, backup: NaN, export: NaN, restore: NaN };
  await withCluster(async ({ client, cluster, pids }) => {
    const { pd } = cluster.status();
    await client.deleteRange({ all: true });
    seconds.import = await timeCommand(`${mb} MB: import`, rheactl(pd, "import", file), pids);
    await rm(file);
    const backup = rheactl(pd, "backup", "run", "--once", "--to", repository);
    seconds.backup = await timeCommand(`${mb} MB: backup run --once`, backup, pids, MEMORY_GOAL_MIB);
    seconds.export = await timeCommand(`${mb} MB: export`, rheactl(pd, "export", file, "--no-counters"), pids);
    const { size } = await stat(file);
    if (size !== bytes) throw new Error(`the export has ${size} bytes, but ${bytes} were imported`);
    await rm(file);
  });
  await withCluster(async ({ client, cluster, pids }) => {
    await client.deleteRange({ all: true });
    const restore = rheactl(cluster.status().pd, "restore", "--from", repository, "--yes");
    seconds.restore = await timeCommand(`${mb} MB: restore`, restore, pids, MEMORY_GOAL_MIB);
    await checkRows("the restored cluster", client.iterator(), digest);
  });
  await rm(repository, { recursive: true });
  return seconds;
}

export async function native(folder: string, sizesMb: readonly number[]): Promise<void> {
  let previous: { mb: number; seconds: Seconds } | undefined;
  for (const mb of sizesMb.toSorted((a, b) => a - b)) {
    const seconds = await measureSize(folder, mb);
    const ratio = (name: string, measured: number, goal: number): void =>
      row({ name: `${mb} MB: ${name}`, unit: "x", measured, goal, better: "less" });
    ratio("backup time / export time", seconds.backup / seconds.export, 1);
    ratio("restore time / import time", seconds.restore / seconds.import, 1);
    if (previous !== undefined) {
      for (const step of ["backup", "restore"] as const) {
        const growth = seconds[step] / mb / (previous.seconds[step] / previous.mb);
        ratio(`${step} time per MB / at ${previous.mb} MB`, growth, LINEARITY_GOAL);
      }
    }
    previous = { mb, seconds };
  }
}
