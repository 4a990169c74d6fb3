/** Runs the `--switch` command of a cutover. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { RheaError } from "@rhea/common";
import { stopIfInterrupted } from "@rhea/etcd/files";

/** Its output goes to standard error, which keeps the result parsable. */
export async function runSwitch(command: string, cwd: string, timeoutMs: number, signal: AbortSignal): Promise<void> {
  // In its own process group, so that a failure also kills its children, which could otherwise switch the clients after
  // the undo. If it succeeds, they keep running.
  const child = spawn(command, { cwd, shell: true, detached: true, stdio: [0, 2, 2] });
  const timeout = AbortSignal.timeout(timeoutMs);
  try {
    await once(child, "exit", { signal: AbortSignal.any([signal, timeout]) }).catch((thrown: unknown) => {
      stopIfInterrupted(signal);
      throw timeout.aborted
        ? new RheaError("DEADLINE_EXCEEDED", `the --switch command took over ${timeoutMs} ms`)
        : thrown;
    });
    if (child.exitCode === 0) return;
    const end = child.exitCode ?? child.signalCode ?? "";
    throw new RheaError("OPERATION_REFUSED", `the --switch command ended with ${end}`);
  } catch (thrown) {
    child.unref();
    if (child.pid !== undefined) killGroup(child.pid, RheaError.from(thrown));
    throw thrown;
  }
}

/** If the kill fails, as it does for a command under sudo, throws `failure` with that added. */
function killGroup(id: number, failure: RheaError): void {
  try {
    process.kill(-id, "SIGKILL");
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (code === "ESRCH") return;
    const what = `the switch's process group ${id} cannot be killed (${message}): end it, or it may still move the clients`;
    throw new RheaError(failure.code, `${failure.message}, and ${what}`, { cause });
  }
}
