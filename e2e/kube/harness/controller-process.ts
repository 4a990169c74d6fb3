import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";

/** Runs another project's controller against the test cluster, with its log in the report. Returns how to stop it. */
export function startController(program: string, flags: readonly string[], env: object = {}): () => Promise<void> {
  const { KUBECONFIG, RHEA_KUBE_REPORT = tmpdir() } = process.env;
  const log = openSync(join(RHEA_KUBE_REPORT, `${basename(program)}.log`), "a");
  const child = spawn(program, flags, { env: { KUBECONFIG, ...env }, stdio: ["ignore", log, log] });
  closeSync(log);
  const closed = once(child, "close");
  process.once("exit", () => child.kill("SIGKILL"));
  return async () => {
    child.kill("SIGKILL");
    await closed;
  };
}
