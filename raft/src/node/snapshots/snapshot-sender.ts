/** Sends snapshots, each on a connection of its own: saved by the state machine, read in chunks, a bounded window ahead of the receiver. */
import { createHash } from "node:crypto";
import {
  crc32,
  RheaError,
  type DiskFile,
  type Environment,
  type RpcStream,
  type Scheduler,
  errorFromWire,
} from "@rhea/common";
import { RaftMethods, type RaftMessageInit, type SnapshotChunkInit, type SnapshotReply } from "@rhea/proto";
import type { Message } from "../../core/types.js";
import type { IdentityBook } from "../../transport/identity.js";
import type { GroupDescription } from "../api.js";
import { SendingPace } from "./sending-pace.js";
import { messageToWire, snapshotMetaToWire } from "../messages/message-codec.js";
import type { SnapshotSource } from "./snapshot-source.js";

const CHUNK_BYTES = 256 * 1024;
/** What may be on its way, unacknowledged. */
const WINDOW_BYTES = 4 * 1024 * 1024;
/** A transfer in which nothing moves for so long has failed. */
const STALL_MS = 30_000;
/** After a transfer for which there was no room nothing is saved for that store for so long: each save writes the whole state. */
const FULL_PAUSE_MS = 5_000;

export interface SnapshotJob {
  readonly groupId: number;
  readonly toStore: number;
  readonly message: Message;
  /** Gives what is sent. */
  open(): Promise<SnapshotSource>;
  readonly description: GroupDescription | undefined;
}

interface SentFile {
  readonly name: string;
  readonly file: DiskFile;
  readonly size: number;
}

export interface SnapshotSendOptions extends Pick<Environment, "clock" | "net" | "scheduler" | "logger"> {
  readonly maxSnapshots: number;
  /** Over all transfers. */
  readonly maxBytesPerSecond: number;
  readonly identities: IdentityBook;
  resolve(storeId: number): string | undefined;
  onDone(job: SnapshotJob, status: "finish" | "failure"): void;
}

/** Sends a limited number of snapshots at once. */
export class SnapshotSender {
  readonly totals = { snapshotsSent: 0, snapshotsFailed: 0 };
  readonly #options: SnapshotSendOptions;
  readonly #transfers = new Set<Transfer>();
  readonly #pace: SendingPace;
  /** Monotonic ms until which a store is left alone. */
  readonly #fullUntilMs = new Map<number, number>();
  #count = 0;
  #isClosed = false;

  constructor(options: SnapshotSendOptions) {
    this.#options = options;
    this.#pace = new SendingPace(options);
  }

  /** Snapshots being saved or sent now. */
  get count(): number {
    return this.#count;
  }

  /** Starts a job; `onDone` tells how it ended, at once with a failure when too many run or there was no room just now: the leader asks again later. */
  send(job: SnapshotJob): void {
    const isFull = (this.#fullUntilMs.get(job.toStore) ?? 0) > this.#options.clock.monotonicMs();
    if (this.#count >= this.#options.maxSnapshots || this.#isClosed || isFull) {
      this.#options.onDone(job, "failure");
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
    for (const transfer of this.#transfers) transfer.abort(new RheaError("SHUTTING_DOWN", "the store is closing"));
  }

  #end(job: SnapshotJob, status: "finish" | "failure"): void {
    this.#count--;
    this.totals[status === "finish" ? "snapshotsSent" : "snapshotsFailed"]++;
    if (!this.#isClosed) this.#options.onDone(job, status);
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
    const { identities } = this.#options;
    const { groupId, toStore, message, description } = job;
    const address = this.#options.resolve(toStore);
    if (address === undefined || this.#isClosed) {
      throw new RheaError("UNAVAILABLE", `store ${toStore} has no known address`);
    }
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
      await this.#sendFiles(address, { handshake: identities.handshake(toStore), header }, files);
    } finally {
      await Promise.all(opened.map((file) => file.close()));
    }
  }

  async #sendFiles(address: string, first: SnapshotChunkInit, files: readonly SentFile[]): Promise<void> {
    const { net, scheduler } = this.#options;
    const channel = net.connect(address);
    const transfer = new Transfer(channel.stream(RaftMethods.Snapshot), scheduler);
    this.#transfers.add(transfer);
    try {
      transfer.send({
        ...first,
        files: files.map(({ name, size }) => ({ name, size })),
        totalBytes: files.reduce((sum, { size }) => sum + size, 0),
      });
      const hash = createHash("sha256");
      for (const [fileIndex, { file, size }] of files.entries()) {
        for (let offset = 0; offset < size; offset += CHUNK_BYTES) {
          const data = await file.read(offset, Math.min(CHUNK_BYTES, size - offset));
          hash.update(data);
          await transfer.waitForRoom(data.length);
          await this.#pace.wait(data.length);
          transfer.send({ fileIndex, offset, data, dataCrc: crc32(data) });
        }
      }
      transfer.send({ end: true, totalHash: hash.digest() });
      await transfer.done;
    } finally {
      this.#transfers.delete(transfer);
      transfer.abort(undefined);
      channel.close();
    }
  }
}

/** The sending end of one stream: counts what the receiver has written, and fails when nothing moves. */
class Transfer {
  readonly done: Promise<void>;
  readonly #stream: RpcStream<SnapshotReply, SnapshotChunkInit>;
  readonly #cancelTimer: () => void;
  #sentBytes = 0;
  #writtenBytes = 0;
  #hasEnded = false;
  #wake: (() => void) | undefined;

  constructor(stream: RpcStream<SnapshotReply, SnapshotChunkInit>, scheduler: Scheduler) {
    this.#stream = stream;
    let lastSeen = -1;
    let timer = scheduler.setTimer(STALL_MS, check);
    const abort = (error: RheaError): void => this.abort(error);
    const progress = (): number => this.#writtenBytes;
    function check(): void {
      if (progress() === lastSeen) abort(new RheaError("DEADLINE_EXCEEDED", `no progress in ${STALL_MS} ms`));
      else {
        lastSeen = progress();
        timer = scheduler.setTimer(STALL_MS, check);
      }
    }
    this.#cancelTimer = () => timer.cancel();
    this.done = new Promise((resolve, reject) => {
      const end = (error: Error | undefined): void => {
        this.#hasEnded = true;
        if (error === undefined) resolve();
        else reject(error);
        this.#wake?.();
      };
      stream.listen({
        onMessage: (reply) => {
          this.#writtenBytes = reply.writtenBytes;
          if (reply.error !== null) end(errorFromWire(reply.error));
          else if (reply.done) end(undefined);
          this.#wake?.();
        },
        onClose: (error) => {
          end(error ?? new RheaError("UNAVAILABLE", "the receiver closed the stream before it answered"));
        },
      });
    });
    // Whoever sends chunks notices the end by itself; the rejection is picked up at the latest after the last chunk.
    this.done.catch(() => undefined);
  }

  send(chunk: SnapshotChunkInit): void {
    this.#sentBytes += chunk.data?.length ?? 0;
    this.#stream.send(chunk);
  }

  /** Resolves when `bytes` more fit into the window, rejects when the stream has ended. */
  async waitForRoom(bytes: number): Promise<void> {
    while (!this.#hasEnded && this.#sentBytes + bytes - this.#writtenBytes > WINDOW_BYTES) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#hasEnded) await this.done;
  }

  /** Ends the stream; without an error after an orderly end. */
  abort(error: RheaError | undefined): void {
    this.#cancelTimer();
    this.#stream.close(error);
  }
}
