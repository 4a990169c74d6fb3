/** Sends snapshots, a limited number at once: each is saved or pinned once, and kept until its transfer is over. */
import { RheaError, TokenBucket, sleep, type DiskFile, type Environment } from "@rhea/common";
import type { RaftMessageInit } from "@rhea/proto";
import type { Message } from "../../core/types.js";
import type { Handshaker } from "../../transport/handshake.js";
import type { GroupDescription } from "../api.js";
import { messageToWire, snapshotMetaToWire } from "../messages/message-codec.js";
import type { OutgoingSnapshot } from "./outgoing-snapshots.js";
import type { SnapshotSource } from "./snapshot-source.js";
import { Transfer, type SentFile } from "./transfer.js";

/** A transfer that is stalled for this long can be preempted by one to another store. */
const PREEMPT_AFTER_MS = 30_000;
/** The backoff for a store after DISK_FULL. Retries are expensive, because each saves the whole state. */
const FULL_PAUSE_MS = 5_000;
/** The burst allowed after an idle period, in ms at the full rate. */
const BURST_MS = 100;

export interface SnapshotJob {
  readonly groupId: number;
  readonly toStore: number;
  readonly message: Message;
  /** Saves or pins the snapshot. It must reach the index in `message`, after which the leader resumes appending. */
  open(): Promise<SnapshotSource>;
  readonly description: GroupDescription | undefined;
  readonly delivery: OutgoingSnapshot;
  /** Whether its leader still waits for it. */
  isWanted(): boolean;
  /** Called once, unless the sender is closed during the transfer. Replication to the peer is paused until then. */
  onDone(status: "finish" | "failure"): void;
}

export interface SnapshotSendOptions extends Pick<Environment, "clock" | "net" | "scheduler" | "logger"> {
  readonly maxSnapshots: number;
  /** Over all transfers. */
  readonly maxBytesPerSecond: number;
  readonly handshaker: Handshaker;
  resolve(storeId: number): string | undefined;
}

/** Sends a limited number of snapshots at once. */
export class SnapshotSender {
  readonly totals = { snapshotsSent: 0, snapshotsFailed: 0 };
  readonly #options: SnapshotSendOptions;
  readonly #transfers = new Map<Transfer, SnapshotJob>();
  /** Shared by all transfers. A token is one millisecond at the full rate. */
  readonly #bandwidth = new TokenBucket({ burst: BURST_MS, msPerToken: 1 });
  /** By store: the monotonic time at which that backoff ends. */
  readonly #fullUntilMs = new Map<number, number>();
  #count = 0;
  #lastNumber = 0;
  #isClosed = false;

  constructor(options: SnapshotSendOptions) {
    this.#options = options;
  }

  /** Snapshots being saved or sent now. */
  get count(): number {
    return this.#count;
  }

  /**
   * Starts a job and reports its outcome to `onDone`. It fails at once at the concurrency limit or during a backoff,
   * and the leader retries.
   */
  send(job: SnapshotJob): void {
    const isFull = (this.#fullUntilMs.get(job.toStore) ?? 0) > this.#options.clock.monotonicMs();
    if (this.#count >= this.#options.maxSnapshots || this.#isClosed || isFull) {
      if (!isFull) this.#preemptFor(job);
      job.onDone("failure");
      return;
    }
    this.#count++;
    this.#run(job).then(
      () => this.#end(job, "finish"),
      (error: unknown) => {
        const { code, message } = RheaError.from(error);
        const { groupId, toStore } = job;
        this.#options.logger.log("warn", "sending a snapshot failed", { groupId, toStore, code, why: message });
        if (code === "DISK_FULL") this.#fullUntilMs.set(toStore, this.#options.clock.monotonicMs() + FULL_PAUSE_MS);
        this.#end(job, "failure");
      },
    );
  }

  close(): void {
    this.#isClosed = true;
    for (const transfer of this.#transfers.keys())
      transfer.abort(new RheaError("SHUTTING_DOWN", "the store is closing"));
  }

  #end(job: SnapshotJob, status: "finish" | "failure"): void {
    this.#count--;
    this.totals[status === "finish" ? "snapshotsSent" : "snapshotsFailed"]++;
    if (!this.#isClosed) job.onDone(status);
  }

  /**
   * Aborts the stalled transfer with the least progress, so that a dead store cannot block snapshots to all others for
   * minutes.
   */
  #preemptFor({ toStore }: SnapshotJob): void {
    const stuck = [...this.#transfers].filter(
      ([{ stuckMs }, job]) => stuckMs >= PREEMPT_AFTER_MS && job.toStore !== toStore,
    );
    const [transfer] = stuck.sort(([, a], [, b]) => a.delivery.writtenBytes - b.delivery.writtenBytes)[0] ?? [];
    transfer?.abort(
      new RheaError("UNAVAILABLE", `nothing has moved for ${PREEMPT_AFTER_MS} ms, and store ${toStore} waits`),
    );
  }

  async #run(job: SnapshotJob): Promise<void> {
    const source = await job.open();
    try {
      const least = job.message.snapshot?.metadata.index ?? 0;
      if (source.saved.index < least) {
        const reached = `reaches ${source.saved.index}, ${least} is needed`;
        throw new RheaError("INTERNAL", `group ${job.groupId}: the saved snapshot ${reached}`);
      }
      await this.#transfer(job, source);
    } finally {
      await source.close();
    }
  }

  async #transfer(job: SnapshotJob, { saved, disk, directory }: SnapshotSource): Promise<void> {
    const { groupId, message, description } = job;
    const meta = snapshotMetaToWire(saved.index, saved.term, saved.confState, saved.peers);
    const header: RaftMessageInit = { ...messageToWire(groupId, message, description), snapshot: meta };
    const opened: DiskFile[] = [];
    try {
      const files: SentFile[] = [];
      for (const name of saved.names) {
        const file = await disk.open(`${directory}/${name}`, { create: false });
        opened.push(file);
        files.push({ name, file, size: await file.size() });
      }
      await this.#sendFiles(job, header, files);
    } finally {
      await Promise.all(opened.map((file) => file.close()));
    }
  }

  async #sendFiles(job: SnapshotJob, header: RaftMessageInit, files: readonly SentFile[]): Promise<void> {
    const { clock, net, scheduler, handshaker, logger } = this.#options;
    const { groupId, toStore, delivery } = job;
    const transfer = new Transfer({
      clock,
      net,
      scheduler,
      throttle: async (bytes) => {
        const delayMs = -this.#bandwidth.take((bytes / this.#options.maxBytesPerSecond) * 1_000, clock.monotonicMs());
        if (delayMs > 0) await sleep(scheduler, delayMs);
      },
      files,
      first: { handshake: handshaker.handshake(toStore), header, transfer: ++this.#lastNumber },
      delivery,
      address: () => {
        const address = this.#options.resolve(toStore);
        if (address === undefined) throw new RheaError("UNAVAILABLE", `store ${toStore} has no known address`);
        return address;
      },
      isWanted: () => !this.#isClosed && job.isWanted(),
      onBreak: ({ code, message: why }) => {
        const { writtenBytes, totalBytes } = delivery;
        const fields = { groupId, toStore, writtenBytes, totalBytes, code, why };
        logger.log("info", "sending a snapshot was interrupted, and will go on", fields);
      },
    });
    this.#transfers.set(transfer, job);
    try {
      await transfer.run();
    } finally {
      this.#transfers.delete(transfer);
    }
  }
}
