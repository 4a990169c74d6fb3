/** Builds the load generators in load/, which use etcd's own Go client. */
import { execFile } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { runThenStop } from "../kv/subject.js";

/** `source` is a package's path within load/. The built program is deleted after `use`. */
export function withGoProgram(source: string, use: (program: string) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "rhea-bench-"));
  const buildAndUse = async () => {
    const [program, cwd] = [join(folder, "load"), new URL("load", import.meta.url)];
    await promisify(execFile)("go", ["build", "-buildvcs=false", "-o", program, source], { cwd });
    await use(program);
  };
  return runThenStop(buildAndUse, () => rm(folder, { recursive: true, force: true }));
}
