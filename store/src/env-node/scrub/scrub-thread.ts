/** Runs the scrubber of one database in a worker thread, and records the damage that it or a read finds. */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { RheaError, deferred, rateLimitedLogger, type Logger } from "@rhea/common";
import { maxOpenFiles, nodeClock } from "@rhea/common/env-node";
import { OPENING_PHASES } from "@rhea/proto";
import { damagedError } from "../leveldb/errors.js";
import { readIfPresent } from "../leveldb/files.js";
import { WORKER_SOURCE } from "./gen/worker-source.js";
import type { ScrubReport, ScrubRequest, ScrubWorkerData } from "./messages.js";
import type { Damage } from "./scrubber.js";

/** Names the damage that was found while the database was open. Only a read or a whole pass would find it again. */
export const DAMAGE_MARKER = "DAMAGED";
/**
 * Makes the next start verify all tables. LevelDB maps them into memory, so a sector that cannot be read kills the
 * process with SIGBUS, and would do so after every start. The file therefore exists from a start without verification
 * until the first pass ends or the database is closed, and after an I/O error.
 */
const UNVERIFIED_MARKER = "UNVERIFIED";
/** Of the process's file descriptors. LevelDB takes up to a fifth, and the etcd port half. */
const HELD_TABLES_RATIO = 1 / 8;
/** The limit of macOS, which has no file to read it from. */
const USUAL_OPEN_FILES = 10_240;

export interface ScrubOptions {
  /** The budget for verifying tables again. A start does not count. */
  readonly bytesPerSecond: number;
  readonly logger: Logger;
  /** Gets the progress of the verification at the start. */
  readonly onPhase?: ((phase: string) => void) | undefined;
}

/** All but `verified` have the {@link UNVERIFIED_MARKER}. `suspect` follows an I/O error, and is final. */
type TableState = "verified" | "unverified" | "suspect";

export class ScrubThread {
  readonly #directory: string;
  readonly #options: ScrubOptions;
  readonly #warnings: Logger;
  readonly #worker: Worker;
  readonly #failed = deferred();
  /** Resolve the requests that the worker has not answered, in order. */
  readonly #waiting: (() => void)[] = [];
  #state: "verifying" | "started" | "ended" = "verifying";
  #tables: TableState = "unverified";
  /** The first failure. */
  #refusal: RheaError | undefined;

  constructor(directory: string, options: ScrubOptions) {
    this.#directory = directory;
    this.#options = options;
    this.#warnings = rateLimitedLogger(options.logger, nodeClock);
    const maxHeldTables = Math.floor(HELD_TABLES_RATIO * (maxOpenFiles() ?? USUAL_OPEN_FILES));
    const { bytesPerSecond } = options;
    const workerData: ScrubWorkerData = { directory, bytesPerSecond, maxHeldTables };
    // Without the application's flags and NODE_OPTIONS, which may preload its modules.
    const isolated = { execArgv: [], env: {}, resourceLimits: { maxYoungGenerationSizeMb: 3 } };
    this.#worker = new Worker(WORKER_SOURCE, { name: "scrubber", eval: true, workerData, ...isolated })
      .on("message", (report: ScrubReport) => this.#onReport(report))
      .on("error", (error: Error) => this.#fail(this.#cannotVerify(error.message)))
      .on("exit", () => {
        this.#state = "ended";
        for (const resolve of this.#waiting.splice(0)) resolve();
      });
  }

  /** Rejects once the database must not be read any more: CORRUPTION, or DISK_FAILED if it cannot be verified. */
  get failed(): Promise<void> {
    return this.#failed.promise;
  }

  /** Verifies every table, unless that can be left to the reads. Throws CORRUPTION or DISK_FAILED. */
  async beforeOpen(): Promise<void> {
    const earlier = await readIfPresent(this.#directory, DAMAGE_MARKER);
    if (earlier !== undefined)
      throw damagedError(join(this.#directory, DAMAGE_MARKER), `an earlier run found damage (${earlier.trim()})`);
    if (!existsSync(join(this.#directory, UNVERIFIED_MARKER))) return;
    await this.#request("verifyAll");
    if (this.#refusal !== undefined) throw this.#refusal;
    this.#tables = "verified";
  }

  /** Call it once the database is open. */
  start(): void {
    this.#state = "started";
    this.#mark(this.#tables);
    void this.#request("start");
  }

  /** See `FaultListener`. */
  onFault(fault: RheaError): void {
    if (fault.code === "CORRUPTION") this.#condemn(fault);
    else this.#mark("suspect");
  }

  /** Lets the inputs of finished compactions go, which frees their space, without waiting for the next poll. */
  releaseCompacted(): Promise<void> {
    return this.#request("releaseCompacted");
  }

  /** Call it after the database is closed. Idempotent. */
  async close(): Promise<void> {
    if (this.#state === "started") {
      await this.releaseCompacted();
      this.#trust();
    }
    await this.#worker.terminate(); // closes its files
  }

  #request(request: ScrubRequest): Promise<void> {
    if (this.#state === "ended") return Promise.resolve();
    this.#worker.ref();
    this.#worker.postMessage(request);
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #onReport(report: ScrubReport): void {
    switch (report.kind) {
      case "done":
        this.#waiting.shift()?.();
        if (this.#waiting.length === 0) this.#worker.unref();
        return;
      case "progress":
        this.#onProgress(report.doneBytes, report.totalBytes);
        return;
      case "pass":
        this.#trust();
        return;
      case "damage":
        this.#onDamage(report.damage);
        return;
      case "failure":
        if (this.#state === "verifying") this.#fail(this.#cannotVerify(report.message));
        else this.#warnings.log("warn", "could not verify a table", { error: report.message });
    }
  }

  #onProgress(doneBytes: number, tableBytes: number): void {
    const { logger, onPhase } = this.#options;
    const phase = `${OPENING_PHASES.check} for damage: ${Math.floor((100 * doneBytes) / tableBytes)}%`;
    onPhase?.(doneBytes < tableBytes ? phase : OPENING_PHASES.open);
    logger.log("info", doneBytes < tableBytes ? phase : "verified its tables", { tableBytes });
  }

  #onDamage({ file, problem, isIoError }: Damage): void {
    if (this.#state === "verifying") this.#fail(damagedError(file, problem));
    else if (!isIoError) this.#condemn(damagedError(file, problem));
    else {
      // The next start finds out whether the error has passed.
      this.#mark("suspect");
      this.#fail(this.#cannotVerify(`${file}: ${problem}`));
    }
  }

  #condemn(damage: RheaError): void {
    if (this.#refusal?.code === "CORRUPTION") return;
    try {
      writeFileSync(join(this.#directory, DAMAGE_MARKER), `${damage.details.storeLoss ?? damage.message}\n`, {
        flush: true,
      });
    } catch (error) {
      this.#warnings.log("error", "could not record that a table is damaged", { error: String(error) });
      this.#mark("suspect");
    }
    this.#fail(damage);
  }

  #trust(): void {
    if (this.#tables === "unverified") this.#mark("verified");
  }

  #mark(tables: TableState): void {
    this.#tables = tables;
    const marker = join(this.#directory, UNVERIFIED_MARKER);
    try {
      if (tables === "verified") rmSync(marker, { force: true });
      else writeFileSync(marker, "");
    } catch (error) {
      this.#warnings.log("warn", "could not record whether its tables are verified", { error: String(error) });
    }
  }

  #fail(error: RheaError): void {
    this.#refusal ??= error;
    this.#failed.reject(error);
  }

  #cannotVerify(why: string): RheaError {
    return new RheaError("DISK_FAILED", `${this.#directory}: could not verify its tables: ${why}`);
  }
}
