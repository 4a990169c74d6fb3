/** The client of the bulk data. It has its own process, so that it does not delay the timed calls. */
import { fork, type ChildProcess } from "node:child_process";
import { on } from "node:events";
import type { Job, Report } from "./bulk-process.js";
import type { DataSet } from "./rows.js";

export class BulkClient {
  latest: Report = { done: 0, loaded: 0, failures: 0 };
  readonly started: Promise<unknown>;
  readonly #child: ChildProcess;

  constructor(pd: readonly string[], data: DataSet) {
    // NODE_OPTIONS may hold the stores' heap limit.
    const env = { ...process.env, NODE_OPTIONS: "" };
    this.#child = fork(new URL("bulk-process.ts", import.meta.url), [JSON.stringify({ pd, data })], { env });
    this.started = this.#untilDone();
  }

  /** Returns the keys per second. */
  run(job: Job): Promise<number> {
    this.#child.send(job);
    return this.#untilDone();
  }

  close(): void {
    this.#child.kill();
  }

  async #untilDone(): Promise<number> {
    for await (const [report] of on(this.#child, "message", { close: ["exit"] })) {
      const { done, seconds, error } = (this.latest = report as Report);
      if (error !== undefined) throw new Error(error);
      if (seconds !== undefined) return done / seconds;
    }
    throw new Error("the bulk client has exited");
  }
}
