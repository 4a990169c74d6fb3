/**
 * Runs backup and restore jobs as `rheactl` processes.
 *
 * Unlike stores, jobs never outlive the operator: a watchdog kills them, and their state is kept only in memory.
 * Nothing restarts by itself, so the caller repeats `ensure` in each reconcile. Calls for one name must not overlap.
 * Secrets reach a job through its environment or owner-only files, never through its arguments, which other users can
 * see.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve, sep } from "node:path";
import { backoffMs } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { LAST_POINT_WAIT_MS } from "@rhea/proto";
import { secretsOf, type SecretTexts } from "../../../api/index.js";
import {
  argumentsOf,
  describeFailure,
  parseResult,
  secretProblem,
  type Job,
  type JobState,
} from "../../../backup/index.js";
import { childEnvironment } from "../launcher.js";
import type { Layout } from "../layout.js";
import { localAddress, pickPort } from "../ports.js";
import { Supervisor } from "../supervisor.js";
import { startWatchdog } from "../watchdog.js";

const STOP_GRACE_MS = LAST_POINT_WAIT_MS + 2_000;
const BACKOFF = { firstMs: 1_000, maxMs: 60_000 };

interface Options {
  readonly layout: Layout;
  /** The main of `rheactl`. */
  readonly script: string;
  /** What a relative `directory.path` starts from. */
  readonly baseDir: string;
  readonly onEvent: (line: string) => void;
  readonly onEnd: () => void;
}

interface Run {
  /** The job and its Secrets: a change restarts the process. */
  readonly input: string;
  readonly statusAddress: string;
  /** Where this attempt's output begins in the log. */
  readonly logOffset: number;
  state: JobState;
}

export class LocalJobs {
  /** The Secrets of the cluster file. */
  secrets: SecretTexts = new Map();
  clusterName: string | undefined;
  readonly #options: Options;
  readonly #runs = new Map<string, Run>();
  /** Created with the first job, since its watchdog is a process. */
  #supervisor: Supervisor | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  state(name: string): JobState {
    return this.#runs.get(name)?.state ?? { kind: "starting" };
  }

  statusAddress(name: string): string | undefined {
    return this.#runs.get(name)?.statusAddress;
  }

  /**
   * Starts the job, and restarts it after a change or, with backoff, a failure. A backup on demand is never restarted.
   */
  async ensure(name: string, job: Job): Promise<JobState> {
    const run = this.#runs.get(name);
    if (run !== undefined && job.kind === "once") return run.state;
    const why = this.#problemOf(job);
    if (why !== undefined) return { kind: "blocked", why };
    const input = JSON.stringify([job, secretsOf(job.location).map((secret) => this.secrets.get(secret.name))]);
    if (run?.input === input) {
      const process = this.#supervisor?.state(name);
      const isDue =
        process?.kind === "exited" && nodeClock.monotonicMs() - process.atMs >= backoffMs(BACKOFF, process.failures);
      if (!isDue || (run.state.kind === "succeeded" && job.kind !== "agent")) return run.state;
    } else await this.stop(name);
    await this.#start(name, job, input);
    return this.state(name);
  }

  /** Ends the job's process, if any, and forgets the job. */
  async stop(name: string): Promise<void> {
    if (!this.#runs.delete(name)) return;
    await this.#supervisor?.stop(name, STOP_GRACE_MS);
    rmSync(this.#fileOf(name, ""), { recursive: true, force: true });
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.#runs.keys()].map((name) => this.stop(name)));
    this.#supervisor?.close();
    this.#supervisor = undefined;
  }

  #problemOf({ location }: Job): string | undefined {
    const { layout, baseDir } = this.#options;
    const missing = secretProblem(location, this.secrets);
    if (missing !== undefined) return `${missing} in the cluster file`;
    const path = location.directory && resolve(baseDir, location.directory.path);
    if (path === undefined || !(path + sep).startsWith(layout.root + sep)) return undefined;
    return `${path} is inside the data directory, and would be lost with it: choose another directory.path`;
  }

  #fileOf(name: string, file: string): string {
    return join(this.#options.layout.operatorDir, "jobs", name, file);
  }

  async #start(name: string, job: Job, input: string): Promise<void> {
    const { layout, script, baseDir, onEvent } = this.#options;
    const { s3, encryptionKeySecret } = job.location;
    mkdirSync(this.#fileOf(name, ""), { recursive: true, mode: 0o700 });
    const write = (file: string, text = "") => {
      writeFileSync(this.#fileOf(name, file), text, { mode: 0o600 });
      return this.#fileOf(name, file);
    };
    const entries = (secret = "") => this.secrets.get(secret) ?? {};
    const statusAddress = job.kind === "agent" ? localAddress(await pickPort([], new Set())) : "";
    const args = argumentsOf(job, {
      directory: (path) => resolve(baseDir, path),
      keyFile: write("key", entries(encryptionKeySecret)["key"]),
      resultFile: write("result.json"),
      statusAddress,
    });
    const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN } = entries(s3?.credentialsSecret);
    const env = {
      ...childEnvironment(process.env),
      RHEA_CLUSTER_FILE: layout.clusterFile,
      RHEA_CLUSTER_NAME: this.clusterName,
      ...(s3?.credentialsSecret === undefined ? {} : { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN }),
      ...(s3?.caSecret === undefined ? {} : { NODE_EXTRA_CA_CERTS: write("ca.crt", entries(s3.caSecret)["ca.crt"]) }),
    };
    this.#supervisor ??= new Supervisor(
      nodeClock,
      (ended, exit) => {
        if (exit.kind === "exited") this.#ended(ended, exit.signal ?? exit.code);
      },
      startWatchdog(({ message }) => onEvent(`the watchdog of the backup processes failed: ${message}`)),
    );
    const logFile = layout.logFile(name);
    const before = this.state(name);
    const logOffset = statSync(logFile, { throwIfNoEntry: false })?.size ?? 0;
    await this.#supervisor.start(name, { script, args, env, logFile });
    const { why: lastFailure, report } = before.kind === "failed" ? before : {};
    this.#runs.set(name, { input, statusAddress, logOffset, state: { kind: "running", lastFailure, report } });
    if (lastFailure === undefined) onEvent(`${name} started; its log: ${logFile}`);
  }

  #ended(name: string, exit: string | number | null): void {
    const run = this.#runs.get(name);
    if (run === undefined) return;
    const read = (file: string, offset = 0): string => {
      const bytes = existsSync(file) ? readFileSync(file) : Buffer.alloc(0);
      // A log that is shorter than the offset was rotated during the run.
      return bytes.toString("utf8", offset <= bytes.length ? offset : 0);
    };
    const report = read(this.#fileOf(name, "result.json"));
    const log = () => read(this.#options.layout.logFile(name), run.logOffset);
    run.state =
      exit === 0
        ? { kind: "succeeded", result: parseResult(report) }
        : { kind: "failed", why: describeFailure(log(), `rheactl ended with ${String(exit)}`), report };
    this.#options.onEnd();
  }
}
