/** The backup agent beside a workload. Each of its cuts pins every store's engine while writes go on. */
import assert from "node:assert/strict";
import { pageOf } from "./probes.js";
import { PROGRAMS, launch, until } from "./process.js";

const WAIT_MS = 120_000;

export interface BackupAgent {
  /** Resolves when the archive has a restore point that is newer than this call. */
  untilArchived(): Promise<void>;
  stop(): Promise<unknown>;
}

/** The time of the newest restore point that an agent reports at `status`, if that is later than `sinceMs`. */
export async function pointAfter(status: string, sinceMs: number): Promise<string | undefined> {
  const { latestRestorableTime } = JSON.parse(await pageOf(status, "/status")) as { latestRestorableTime?: string };
  return Date.parse(latestRestorableTime ?? "") > sinceMs ? latestRestorableTime : undefined;
}

/** Starts `rheactl backup run` with a cut every second. `status` is a free `host:port`. */
export async function startBackupAgent(pd: readonly string[], directory: string, status: string): Promise<BackupAgent> {
  const flags = ["--to", directory, "--interval", "1s", "--status-listen", status];
  const agent = launch(PROGRAMS.rheactl, ["--pd", pd.join(), "backup", "run", ...flags]);
  const stop = () => agent.stop("SIGKILL");
  await agent.says(/archiving/, WAIT_MS).catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return {
    async untilArchived() {
      const sinceMs = Date.now();
      const isArchived = () => pointAfter(status, sinceMs);
      await until("the backup agent archives a new point", isArchived, WAIT_MS).catch((error: unknown) =>
        assert.fail(`${String(error)}; the agent said:\n${agent.said()}`),
      );
    },
    stop,
  };
}
