/** The facts of this machine that figures depend on. */
import { closeSync, fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from "node:fs";
import { availableParallelism, cpus, tmpdir, totalmem } from "node:os";
import { join } from "node:path";
import { median, type Machine } from "./results.js";

/** The median time to append 512 bytes and sync them, on the disk that the stores use. */
function measureSyncUs(): number {
  const folder = mkdtempSync(join(tmpdir(), "rhea-bench-"));
  const file = openSync(join(folder, "probe"), "a");
  const bytes = Buffer.alloc(512, 1);
  try {
    const timesMs = Array.from({ length: 101 }, () => {
      const beginMs = performance.now();
      writeSync(file, bytes);
      fdatasyncSync(file);
      return performance.now() - beginMs;
    });
    return Math.round(median(timesMs) * 1000);
  } finally {
    closeSync(file);
    rmSync(folder, { recursive: true });
  }
}

export function probeMachine(): Machine {
  return {
    cpu: cpus()[0]?.model.trim() ?? "unknown CPU",
    cores: availableParallelism(),
    memoryGiB: Math.round(totalmem() / 2 ** 30),
    node: process.version,
    syncUs: measureSyncUs(),
  };
}
