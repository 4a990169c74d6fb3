/** Installs what the load generator in python/ needs. */
import { execFile } from "node:child_process";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { inClone } from "../../e2e/harness/page.js";

/** Gives the command that runs it, with Rhea's client from this checkout. The installation is deleted after `use`. */
export async function withPythonProgram(use: (command: readonly string[]) => Promise<void>): Promise<void> {
  await using folder = await mkdtempDisposable(join(tmpdir(), "rhea-bench-"));
  const [run, python] = [promisify(execFile), join(folder.path, "bin/python")];
  await run("python3", ["-m", "venv", folder.path]);
  await run(python, ["-m", "pip", "install", "-r", inClone("bench/etcd/python/requirements.txt")]);
  await run(python, ["-m", "pip", "install", inClone("clients/python")]);
  await use([python, inClone("bench/etcd/python/jobs.py")]);
}
