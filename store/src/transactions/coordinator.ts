/**
 * Runs two-phase commit with presumed abort for client commands that span regions, on the leader of their primary
 * (highest) key. It prepares the other regions in key order, so attempts cannot deadlock, and then commits in its own.
 * It stores nothing before the commit.
 */
import { EMPTY_BYTES, RheaError, fromLatin1, toLatin1 } from "@rhea/common";
import {
  Command,
  CommandKind,
  CommandResult,
  TxnFailure,
  TxnResult,
  TxnStepKind,
  primaryKeyOf,
  toBytes,
} from "@rhea/proto";
import type { KeyValue, TxnRecord, TxnStepInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import type { RangeIndex } from "../base/range-index.js";
import type { Epoch } from "../format/descriptor.js";
import { keyOutOfRange, owns } from "../region/commands/command-range.js";
import { inKeyOrder } from "../region/commands/decision.js";
import { fencedError } from "../region/epoch-errors.js";
import type { Region } from "../region/region.js";
import { responseToDuplicate } from "../region/duplicates.js";
import { respondWith, type PendingCommand, type ReplySink } from "../region/reply-sink.js";
import {
  checkOf,
  isCheck,
  listsItsWrites,
  operationsOf,
  recordKeyOf,
  remoteOperations,
} from "../region/transactions/operations.js";
import { checksRanges, expectedKeys } from "../region/transactions/range-checks.js";
import { AttemptQueue, type QueuedAttempt } from "./attempt-queue.js";
import { AttemptWindow } from "./attempt-window.js";
import { holdResponse } from "./held-response.js";
import { Preparation } from "./preparation.js";
import { IntentResolver, readRecord, type Attempt } from "./resolver.js";
import { RunningCommands } from "./running-commands.js";
import { StepRouter } from "./step-router.js";

/** What became of a commit step. "no record": its intents have nothing to write. */
type Outcome = TxnRecord | "no record" | "unknown";

export class TransactionCoordinator {
  /** Cross-region attempts since the start: those that gave the client a result, and those that it has to retry. */
  readonly counts = { completed: 0, failed: 0 };
  readonly router: StepRouter;
  readonly resolver: IntentResolver;
  /** Includes the incarnation, because intents outlive a restart, and an attempt must never reuse the ID of another. */
  readonly #idPrefix: string;
  readonly #clusterId: number;
  /** Invariant: an attempt's commit is proposed only while its id is in here. */
  readonly #undecided = new Set<string>();
  readonly #running = new RunningCommands();
  readonly #queue: AttemptQueue;
  readonly #window: AttemptWindow;
  #started = 0;

  constructor(options: StoreEngineOptions, ranges: RangeIndex<Region>) {
    this.#idPrefix = `${options.storeId}.${options.incarnation}`;
    this.#clusterId = options.clusterId;
    this.#queue = new AttemptQueue(options.env.scheduler);
    this.#window = new AttemptWindow(options.env);
    this.router = new StepRouter(options, ranges, this.#undecided);
    this.resolver = new IntentResolver(options.env, this.router);
  }

  /** Takes a command with `crossRegion`. If the region owns all its keys, it is an ordinary proposal. */
  submit(region: Region, request: PendingCommand, epoch: Epoch): void {
    if (keyOutOfRange(request.command, region.descriptor) === undefined) {
      region.proposals.submit(request, epoch);
      return;
    }
    // The repeat of an idempotency key joins first, because the recorded result lacks revisions until the response.
    const joinsFirst = request.command.idempotency !== null && region.isLeader;
    if (!joinsFirst && respondsAtOnce(region, request, epoch)) return;
    const pending = this.#running.join(`${region.regionId}.${epoch.version}`, request);
    if (pending === undefined || (joinsFirst && respondsAtOnce(region, pending, epoch))) return;
    this.#enqueue(region, pending, epoch).catch(this.resolver.onFailure);
  }

  async #enqueue(region: Region, pending: PendingCommand, epoch: Epoch): Promise<void> {
    const operations = inKeyOrder(operationsOf(pending.command));
    const queued = this.#queue.enter(operations, !listsItsWrites(pending.command));
    const waitResult = await queued.waitResult;
    if (waitResult.kind === "timeout") {
      this.#refuse(region, pending, "the same keys");
      return;
    }
    let failedEntry: number | undefined;
    if (waitResult.kind === "check failed") failedEntry = waitResult.failedEntry;
    else if (queued.mustWait) failedEntry = await findFailedLocalCheck(region, pending, operations, epoch);
    // The leaders of a checked range are not all known, so such attempts have their own flows.
    const flow = [pending.user ?? 0, checksRanges(pending.command), ...this.router.leadersOf(operations)].join();
    const keys = operations.length + expectedKeys(operations);
    const release = await this.#window.acquire(flow, Math.max(keys, pending.bytes.length >> 10));
    try {
      if (release === undefined) this.#refuse(region, pending, "this store");
      // The region may have changed during the waits.
      else if (!respondsAtOnce(region, pending, epoch)) {
        const preparingSinceMs = region.context.env.clock.monotonicMs();
        await this.#run(region, { ...pending, preparingSinceMs }, queued, failedEntry);
      }
    } finally {
      queued.leave();
      release?.();
    }
  }

  #refuse({ regionId }: Region, { id, sink }: PendingCommand, queuedFor: string): void {
    this.counts.failed++;
    const message = `region ${regionId}: too many transactions are queued for ${queuedFor}; retry`;
    sink.error(id, new RheaError("SERVER_BUSY", message, { details: { regionId } }));
  }

  /** `failedEntry`: a check that is known to have failed, which makes the prepares unnecessary. */
  async #run(region: Region, pending: PendingCommand, queued: QueuedAttempt, failedEntry?: number): Promise<void> {
    // The commit is valid only in this term and epoch. Afterwards another leader may report the attempt as aborted.
    const [term, { epoch, start, end }] = [region.node?.term ?? 0, region.descriptor];
    const { fence } = region;
    // A former standby may still hold intents of another cluster's attempts.
    const id = `${this.#idPrefix}.${term}.${++this.#started}${fence === undefined ? "" : `.${this.#clusterId}`}`;
    const attempt = { id, primaryKey: recordKeyOf(pending.command, id, { start, end }), urgent: queued.mustWait };
    const sharesReads = listsItsWrites(pending.command);
    const startKey = fromLatin1(start);
    const remote = failedEntry === undefined ? remoteOperations(pending.command, startKey) : [];
    const [preparation, held] = [new Preparation(remote), holdResponse(region, pending, remote)];
    const prepare = {
      ...attempt,
      sharesReads,
      ...(pending.quotaError && { overQuota: true }),
      writer: pending.writer,
      kind: TxnStepKind.TXN_PREPARE,
    };
    let outcome: Outcome = "no record";
    this.#undecided.add(attempt.id);
    let prepared: TxnStepInit | RheaError =
      failedEntry === undefined
        ? await preparation
            .run((entries) => this.router.inOrder(prepare, entries))
            .catch((error: unknown) => prepareFailure(error, pending))
        : { failure: TxnFailure.TXN_CHECK_FAILED, failedEntry };
    // Another cluster may have been the primary meanwhile, and aborted the attempt.
    if (region.fence !== fence) prepared = fencedError();
    if (prepared instanceof RheaError) {
      const { phases, preparingSinceMs = 0 } = pending;
      if (phases !== undefined) phases.commitMs = region.context.env.clock.monotonicMs() - preparingSinceMs;
      pending.sink.error(pending.id, prepared);
    } else {
      if (prepared.failure !== undefined) queued.leave(prepared.failedEntry ?? undefined);
      outcome = await proposeCommit(
        region,
        held?.pending ?? pending,
        { ...prepared, ...attempt, startKey, term },
        epoch,
      );
    }
    this.#undecided.delete(attempt.id);
    queued.leave();
    this.counts[prepared instanceof RheaError || outcome === "unknown" ? "failed" : "completed"]++;
    if (remote.length === 0) return;
    if (typeof outcome === "string") held?.release();
    const { continuationKeys } = preparation;
    const keys = new Set([...remote.map(({ key }) => toLatin1(key)), ...continuationKeys]);
    if (outcome === "no record") await this.resolver.abort(attempt, keys);
    else if (outcome === "unknown") await this.resolver.recover(attempt, keys);
    else await this.resolver.commit(attempt, outcome, continuationKeys, held?.release).finally(held?.release);
  }
}

/** Responds, and returns true, if the region refuses the command or already has its result. */
function respondsAtOnce(region: Region, pending: PendingCommand, epoch: Epoch): boolean {
  const { command } = pending;
  const withLowerKeys = { start: "", end: region.descriptor.end };
  const range = toLatin1(primaryKeyOf(command)) < region.descriptor.start ? region.descriptor : withLowerKeys;
  const response = region.proposals.earlyResponse(pending, epoch, range) ?? earlierResult(region, pending);
  if (response !== undefined) respondWith(pending, response);
  return response !== undefined;
}

/**
 * Evaluates the checks on this region's keys through its log, so that an attempt does not lock lower keys only to fail
 * at its commit. Returns an index into `operations`. An error decides nothing: the commit repeats the checks.
 */
async function findFailedLocalCheck(
  region: Region,
  pending: PendingCommand,
  operations: readonly KeyValue[],
  epoch: Epoch,
): Promise<number | undefined> {
  const local = operations.filter((entry) => isCheck(entry) && owns(region.descriptor, entry.key));
  if (local.length === 0) return undefined;
  const bytes = toBytes(Command, { kind: CommandKind.CMD_TRANSACTION, entries: local.map(checkOf) });
  const encoded = await new Promise<Uint8Array>((resolve) => {
    const sink: ReplySink = {
      read: () => undefined,
      onValuesRead: (count) => pending.sink.onValuesRead?.(count),
      command: (_, result) => resolve(result),
      error: () => resolve(EMPTY_BYTES),
    };
    region.proposals.submit({ ...pending, sink, command: Command.decode(bytes), bytes }, epoch);
  });
  const { failedEntry } = TxnResult.decode(CommandResult.decode(encoded).value ?? EMPTY_BYTES);
  const failed = failedEntry === null ? undefined : local[failedEntry];
  return failed && operations.indexOf(failed);
}

/** Spares a retry the prepares. The commit step consults the session table again. */
function earlierResult(region: Region, { command, user = 0 }: PendingCommand): Uint8Array | RheaError | undefined {
  if (command.clientId.length === 0) return undefined;
  const known = region.sessions.lookup(command, user);
  // A watermark of level 12 may refuse the key until the region applies its next entry.
  if (command.idempotency !== null && known.kind === "expired") return undefined;
  return known.kind === "new" ? undefined : responseToDuplicate(region, command, user, known);
}

/** Another region's routing error must not reach the client, which would apply it to the coordinator's region. */
function prepareFailure(thrown: unknown, { quotaError }: PendingCommand): TxnStepInit | RheaError {
  const cause = RheaError.from(thrown);
  if (cause.code === "BATCH_TOO_LARGE") return { failure: TxnFailure.TXN_RESULT_TOO_LARGE };
  if (cause.code === "DISK_FULL" || cause.code === "POLICY_VIOLATION") return cause;
  if (cause.code === "QUOTA_EXCEEDED") return quotaError ?? cause;
  return new RheaError("SERVER_BUSY", `the transaction could not lock its keys: ${cause.message}`, { cause });
}

/** Proposes the client's command with the commit step attached, and passes the response on to the client. */
function proposeCommit(
  region: Region,
  pending: PendingCommand,
  step: TxnStepInit & Attempt,
  epoch: Epoch,
): Promise<Outcome> {
  const suffix = toBytes(Command, { txn: { ...step, kind: TxnStepKind.TXN_COMMIT } });
  // Concatenating protobuf messages merges their fields.
  const bytes = Buffer.concat([pending.bytes, suffix]);
  const command = { ...pending.command, txn: Command.decode(suffix).txn };
  return new Promise((resolve) => {
    const sink: ReplySink = {
      read: () => undefined,
      onValuesRead: (count) => pending.sink.onValuesRead?.(count),
      command: (id, result) => {
        resolve(outcomeAtApply(region, step));
        pending.sink.command(id, result);
      },
      error: (id, error) => {
        resolve("unknown");
        pending.sink.error(id, error);
      },
    };
    region.proposals.submit({ ...pending, sink, command, bytes }, epoch);
  });
}

/**
 * Only the transaction record is authoritative: a successful result may be that of an earlier attempt, from the session
 * table.
 */
function outcomeAtApply(region: Region, { id, primaryKey }: Attempt): Outcome {
  try {
    const record = readRecord(region, toLatin1(primaryKey));
    return record?.id === id ? record : "no record";
  } catch {
    // The query that follows reads the row again, and reports the damage.
    return "unknown";
  }
}
