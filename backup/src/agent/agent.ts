/**
 * The continuous backup agent. Each round archives a consistent cut (a cluster-wide snapshot) into a chain: a full base
 * backup followed by increments. Three loops run concurrently, so that neither PD nor maintenance delays a restore
 * point.
 */
import { RheaError, backoffMs, sleep, type Environment } from "@rhea/common";
import { LAST_POINT_WAIT_MS } from "@rhea/proto";
import { gapsError } from "../cut/key-ranges.js";
import { compactRepository } from "../repository/compaction.js";
import type { Manifest } from "../repository/manifest.js";
import { entryNamed, parseChain, pointId, rfc3339, type ManifestEntry } from "../repository/names.js";
import type { ClusterMetadata } from "../repository/restore-point.js";
import { applyRetention, type MaintenanceOptions } from "../repository/retention.js";
import type { ArchiveHead } from "../repository/sites.js";
import { cancellable } from "./cancellation.js";
import { ChainWriter, type ChainWriterOptions } from "./chain-writer.js";
import { checkKey } from "./check-key.js";
import { ClusterClock, agreedTime } from "./cluster-clock.js";
import type { BackupOptions } from "./once.js";
import { loadNewestChain } from "./resume.js";
import type { Schedule } from "./schedule.js";
import type { BackupStatus } from "./status.js";
import { TaskFailures } from "./task-failures.js";
import { Verifier } from "./verifier.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const VERIFY_INTERVAL_MS = 6 * HOUR_MS;
const FULL_VERIFY_INTERVAL_MS = 7 * DAY_MS;
const BASE_BACKOFF = { firstMs: 60_000, maxMs: 6 * HOUR_MS };
const SUMMARY_INTERVAL_MS = 6 * HOUR_MS;
/** An hour, at the default interval. */
const ROUNDS_PER_PACKING = 720;
const MAINTENANCE_POLL_MS = 1_000;
const MAINTENANCE_RETRY_MS = 60_000;
const METADATA_WAIT_MS = 3_000;
/** A restore keeps a reference to each change block in memory, so a chain with more gets a new base early. */
const MAX_CHANGE_BLOCKS = 1_000_000;
const REFUSED_WARNING = "expired backups remain, because the destination locks them or denies deleting";
const HIDDEN_WARNING = "expired backups remain as old versions, until a lifecycle rule of the bucket removes them";

export interface AgentOptions extends BackupOptions {
  readonly env: Pick<Environment, "clock" | "scheduler" | "rng" | "logger">;
  /** Stops the agent. */
  readonly signal: AbortSignal;
  /** From the start of one round to the start of the next. */
  readonly intervalMs: number;
  /** When to take a new base. */
  readonly schedule: Schedule;
  /** Without it, nothing is deleted. */
  readonly retentionMs?: number | undefined;
  /**
   * Whether each base copies unchanged regions too, so that it never depends on an older object whose Object Lock
   * expires sooner.
   */
  readonly hasFullBases?: boolean | undefined;
  /** How often new objects are read back. Defaults to 6 hours. */
  readonly verifyIntervalMs?: number | undefined;
  /** How often all that the newest point needs is read back. Defaults to 7 days. */
  readonly fullVerifyIntervalMs?: number | undefined;
  /** If so, an idle cluster gets a point in every round too, or its standby would seem to lag. */
  readonly hasStandby?: (() => boolean) | undefined;
}

export class BackupAgent {
  /** Undefined until this process has written a complete point for a standby. */
  head: ArchiveHead | undefined;
  readonly #options: AgentOptions;
  readonly #failures: TaskFailures;
  readonly #metadataFailures: TaskFailures;
  readonly #verifier: Verifier;
  readonly #clock: ClusterClock;
  /** The segments (parts of chains) that this process wrote. Retention gives only the others a grace period. */
  readonly #ownSegments = new Set<string>();
  /** When each maintenance task may run next, in monotonic time. All are due at the start, so restarts skip none. */
  readonly #dueMs = { base: 0, verification: 0, fullPass: 0, retention: 0, compaction: 0 };
  #metadata: ClusterMetadata | undefined;
  #clusterId: number | undefined;
  /** Appends to the current chain. Maintenance may replace it during a round, whose point is then not published. */
  #writer: ChainWriter | undefined;
  /** The base being built. It replaces `#writer` once it has caught up. */
  #nextWriter: ChainWriter | undefined;
  /** The newest complete point. */
  #latest: ManifestEntry | undefined;
  /** The last point of the previous chain, until it is verified. */
  #superseded: ManifestEntry | undefined;
  #warning: string | undefined;
  #earliestMs: number | undefined;
  #verifiedMs: number | undefined;
  /** The last chain that failed verification, and how many did in a row. */
  #damage: { chain: string; count: number } | undefined;
  #completedRounds = 0;
  /** Rounds are chained on this promise, because a writer must not run two at once. Only InvariantError rejects it. */
  #lastRound: Promise<Manifest | undefined> = Promise.resolve(undefined);
  #link: ArchiveHead["link"];

  constructor(options: AgentOptions) {
    this.#options = { ...options, repository: cancellable(options.repository, options.signal) };
    this.#verifier = new Verifier(this.#options.repository);
    this.#clock = new ClusterClock(options.env);
    this.#failures = new TaskFailures(options.env, options.signal);
    this.#metadataFailures = new TaskFailures(options.env, options.signal);
  }

  status(): BackupStatus {
    const latest = this.#latest;
    const error = this.#failures.summary;
    const warning = [this.#clock.warning, this.#warning].filter((each) => each !== undefined).join("; ");
    return {
      ...(latest !== undefined && {
        earliestRestorableTime: rfc3339(this.#earliestMs ?? latest.timeMs),
        latestRestorableTime: rfc3339(latest.timeMs),
        lastBaseTime: rfc3339(parseChain(latest.chain).startMs),
      }),
      ...(this.#verifiedMs !== undefined && { lastVerifiedTime: rfc3339(this.#verifiedMs) }),
      completedRounds: this.#completedRounds,
      ...(error !== "" && { error }),
      ...(warning !== "" && { warning }),
    };
  }

  /** Resolves after `signal` is aborted. It throws InvariantError, and reports and retries all other failures. */
  async run(): Promise<void> {
    const { intervalMs } = this.#options;
    await this.#awaitMetadata();
    void this.#repeat(intervalMs, () => this.#refreshMetadata());
    await Promise.all([
      this.#repeat(intervalMs, () => this.#queueRound(this.#options.hasStandby?.() === true)),
      this.#repeat(MAINTENANCE_POLL_MS, () => this.#maintain()),
    ]);
  }

  /** Call before aborting `signal`, to archive the last writes. Gives up with a warning after ten seconds. */
  async writeLastPoint(): Promise<void> {
    const { env, signal } = this.#options;
    if (this.#writer?.state === undefined) return;
    const written = await Promise.race([this.#queueRound(true), sleep(env.scheduler, LAST_POINT_WAIT_MS, signal)]);
    if (written === undefined)
      env.logger.log("warn", "stopping without a last restore point: recent writes may not be archived");
  }

  /** Archives a complete point with every write and change of users that was acknowledged before this call. */
  async archiveNow(): Promise<Manifest> {
    await this.#awaitMetadata();
    const manifest = await this.#queueRound(true);
    if (manifest !== undefined) return manifest;
    const { summary } = this.#failures;
    throw new RheaError("UNAVAILABLE", summary, { details: { summary } });
  }

  #refreshMetadata(): Promise<unknown> {
    return this.#metadataFailures.attempt("reading settings from PD", async () => {
      this.#metadata = (await this.#options.readMetadata()) ?? this.#metadata;
    });
  }

  /** While PD is down, points keep its last answer. */
  async #awaitMetadata(): Promise<void> {
    const { env, signal } = this.#options;
    await Promise.race([this.#refreshMetadata(), sleep(env.scheduler, METADATA_WAIT_MS, signal)]);
  }

  /** Undefined if the round failed. */
  #queueRound(force: boolean): Promise<Manifest | undefined> {
    this.#lastRound = this.#lastRound.then(async () => {
      let manifest: Manifest | undefined;
      await this.#failures.attempt("archiving", async () => {
        manifest = await this.#archive(force);
      });
      return manifest;
    });
    return this.#lastRound;
  }

  async #repeat(intervalMs: number, work: () => Promise<unknown>): Promise<void> {
    const { env, signal } = this.#options;
    while (!signal.aborted) {
      const nextMs = env.clock.monotonicMs() + intervalMs;
      await work();
      await sleep(env.scheduler, nextMs - env.clock.monotonicMs(), signal);
    }
  }

  #newWriter(start: Pick<ChainWriterOptions, "resume" | "reuse">): ChainWriter {
    return new ChainWriter({
      ...this.#options,
      ...start,
      metadata: () => this.#metadata,
      onCut: (cut, agreedMs) => this.#clock.observe(cut, agreedMs),
    });
  }

  async #archive(force: boolean): Promise<Manifest> {
    const { repository, cuts, signal, env } = this.#options;
    if (this.#writer === undefined) {
      await checkKey(repository);
      // This cut also keeps the stores tracking changes while the chain is loaded.
      const cut = await cuts.take(signal);
      this.#clusterId = cut.clusterId;
      this.#clock.observe(cut, agreedTime(cut));
      await cut.close();
      const resume = await loadNewestChain(repository, cut.clusterId, env.logger, agreedTime(cut, Infinity));
      this.#writer = this.#newWriter({ resume });
    }
    const writer = this.#writer;
    const manifest = await this.#completeRound(writer, force);
    if (writer !== this.#writer) return manifest;
    const { entry } = manifest;
    this.#publish(entry);
    // Only these rounds never overlap. The last round of a new base may be older than one of the chain before.
    const link = this.#link && entryNamed(this.#link.base).chain === entry.chain ? this.#link : undefined;
    if (force) this.head = { manifest: entry.name, link };
    this.#completedRounds++;
    return manifest;
  }

  async #completeRound(writer: ChainWriter, force = false): Promise<Manifest> {
    const before = writer.state;
    const { last } = await writer.round({ force }).catch((thrown: unknown) => {
      if (before !== undefined && writer.state === undefined) this.#forgetChains();
      throw thrown;
    });
    if (writer.segment !== undefined) this.#ownSegments.add(writer.segment.segment);
    if (!last.entry.isComplete) throw gapsError(last.gaps);
    return last;
  }

  /** After the destination was emptied, nothing is restorable and nothing can be reused. */
  #forgetChains(): void {
    this.#writer = this.#newWriter({});
    this.#nextWriter = this.#latest = this.#earliestMs = this.#verifiedMs = undefined;
    this.#dueMs.retention = 0;
  }

  #publish(entry: ManifestEntry): void {
    if (entry.chain !== this.#latest?.chain) {
      this.#options.env.logger.log("info", "the chain is restorable", { chain: entry.chain, point: pointId(entry) });
      this.#dueMs.verification = 0;
      this.#superseded = this.#damage === undefined ? this.#latest : undefined;
    }
    this.#latest = entry;
    this.#earliestMs ??= entry.timeMs;
  }

  async #maintain(): Promise<void> {
    const { env, retentionMs = Infinity, intervalMs, verifyIntervalMs = VERIFY_INTERVAL_MS } = this.#options;
    const runIfDue = async (
      task: "base" | "verification" | "retention" | "compaction",
      pauseMs: number,
      work: () => Promise<void>,
    ) => {
      if (env.clock.monotonicMs() < this.#dueMs[task]) return;
      this.#dueMs[task] = env.clock.monotonicMs() + pauseMs;
      if (await this.#failures.attempt(task, work)) return;
      this.#dueMs[task] = env.clock.monotonicMs() + Math.min(pauseMs, MAINTENANCE_RETRY_MS);
    };
    const clusterId = this.#clusterId;
    if (clusterId === undefined || this.#writer === undefined) return;
    // These two come first, because an agent that keeps restarting may never finish a base or a full verification.
    // While the newest chain is damaged, an expired one may be the last good backup.
    if (this.#damage === undefined)
      await runIfDue("retention", Math.min(HOUR_MS, retentionMs), () => this.#expire(clusterId));
    const { store } = this.#options.repository;
    const compact = () => compactRepository(store, this.#maintenanceOptions(clusterId));
    await runIfDue(
      "compaction",
      store.usesInodes === true ? ROUNDS_PER_PACKING * intervalMs : SUMMARY_INTERVAL_MS,
      compact,
    );
    if (this.#needsBase()) await runIfDue("base", intervalMs, () => this.#buildBase());
    else this.#failures.clear("base");
    if (env.clock.monotonicMs() >= this.#dueMs.fullPass) {
      this.#verifier.reset();
      this.#superseded = undefined;
      this.#dueMs.verification = 0;
      this.#dueMs.fullPass = env.clock.monotonicMs() + (this.#options.fullVerifyIntervalMs ?? FULL_VERIFY_INTERVAL_MS);
    }
    const latest = this.#latest;
    if (latest !== undefined && latest.chain !== this.#damage?.chain)
      await runIfDue("verification", verifyIntervalMs, () => this.#verify(latest));
  }

  #needsBase(): boolean {
    if (this.#nextWriter !== undefined) return true;
    const state = this.#writer?.state;
    const chain = this.#latest?.chain;
    if (chain === undefined || state?.last.entry.chain !== chain || this.#writer?.isStartingChain === true)
      return false;
    const isScheduled = this.#options.schedule(parseChain(chain).startMs) <= this.#clock.nowMs();
    return isScheduled || chain === this.#damage?.chain || state.ranges.changeCount > MAX_CHANGE_BLOCKS;
  }

  async #buildBase(): Promise<void> {
    const reuse = () =>
      this.#damage === undefined && this.#options.hasFullBases !== true ? this.#writer?.state : undefined;
    const writer = (this.#nextWriter ??= this.#newWriter({ reuse }));
    const base = await this.#completeRound(writer);
    const from = this.#options.hasStandby?.() === true ? await this.#queueRound(true) : undefined;
    this.#link = from && { from: from.entry.name, base: base.entry.name };
    // The first round may take minutes. The second catches up with the running chain.
    const { entry } = await this.#completeRound(writer);
    if (writer !== this.#nextWriter) return;
    this.#publish(entry);
    [this.#writer, this.#nextWriter] = [writer, undefined];
  }

  /** Damage here is only logged, because a new base could not repair it. */
  async #verifySuperseded(entry: ManifestEntry): Promise<void> {
    try {
      await this.#verifier.verify(entry);
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      if (code !== "CORRUPTION") throw thrown;
      this.#options.env.logger.log("error", `the previous chain is damaged: ${message}`, { code });
    }
    this.#superseded = undefined;
  }

  async #verify(entry: ManifestEntry): Promise<void> {
    const { env } = this.#options;
    if (this.#superseded !== undefined) await this.#verifySuperseded(this.#superseded);
    try {
      const { objects, bytes } = await this.#verifier.verify(entry);
      env.logger.log("info", "verified", { point: pointId(entry), objects, bytes });
      if (this.#verifiedMs === undefined) this.#dueMs.retention = 0; // it has kept a spare chain so far
      this.#verifiedMs = this.#clock.nowMs();
      this.#damage = undefined;
    } catch (thrown) {
      const { code } = RheaError.from(thrown);
      if (code !== "CORRUPTION" && code !== "NOT_FOUND") throw thrown;
      const count = this.#damage?.count ?? 0;
      this.#damage = { chain: entry.chain, count: count + 1 };
      this.#nextWriter = undefined; // it may have reused the damaged object
      // Backs off, so that a destination which damages every base is not filled with them.
      this.#dueMs.base = env.clock.monotonicMs() + (count === 0 ? 0 : backoffMs(BASE_BACKOFF, count - 1));
      this.#dueMs.retention = 0;
      throw thrown;
    }
  }

  #maintenanceOptions(clusterId: number): MaintenanceOptions {
    const activeChains = [this.#writer, this.#nextWriter]
      .flatMap((writer) => [writer?.segment?.chain, writer?.state?.last.entry.chain])
      .filter((chain) => chain !== undefined);
    return {
      clusterId,
      nowMs: this.#clock.nowMs(),
      steadyMs: this.#clock.steadyMs(),
      retentionMs: this.#options.retentionMs ?? Infinity,
      activeChains,
      ownSegments: this.#ownSegments,
      isVerified: this.#verifiedMs !== undefined,
    };
  }

  async #expire(clusterId: number): Promise<void> {
    const { repository, env, retentionMs = Infinity } = this.#options;
    const { deleted, earliestMs, refusal } = await applyRetention(repository, this.#maintenanceOptions(clusterId));
    this.#earliestMs = earliestMs ?? this.#earliestMs;
    if (deleted > 0) env.logger.log("info", "deleted expired backups", { objects: deleted });
    const hidden = repository.store.keepsDeletedVersions?.() === true ? HIDDEN_WARNING : undefined;
    this.#warning = refusal === undefined ? hidden : REFUSED_WARNING;
    if (this.#warning !== undefined && (deleted > 0 || refusal !== undefined))
      env.logger.log("warn", this.#warning, { reason: refusal?.message });
    // Each pass lists the recent points, which is wasted while nothing can be deleted.
    if (refusal !== undefined || retentionMs === Infinity)
      this.#dueMs.retention = env.clock.monotonicMs() + Math.min(DAY_MS, retentionMs);
  }
}
