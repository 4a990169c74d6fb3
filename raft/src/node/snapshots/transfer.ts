/**
 * The sending side of one resumable snapshot transfer. After a broken connection it continues from the receiver's
 * offset. `SnapshotSender` runs it.
 */
import {
  crc32,
  errorFromWire,
  RheaError,
  backoffMs,
  type DiskFile,
  type Environment,
  type RpcStream,
} from "@rhea/common";
import { RaftMethods, type SnapshotChunkInit, type SnapshotReply } from "@rhea/proto";
import type { OutgoingSnapshot } from "./outgoing-snapshots.js";
import { senderTimeoutMs } from "./timeouts.js";

const CHUNK_BYTES = 256 * 1024;
/**
 * The window of unacknowledged bytes. A broken connection loses them, so the window grows with what the connection has
 * carried. Even short-lived connections then resend little.
 */
export const WINDOW = { firstBytes: 1024 * 1024, afterBreakBytes: 16 * 1024, share: 1 / 10, maxBytes: 4 * 1024 * 1024 };
/** A connection counts as broken if a reply takes this long. */
const REPLY_TIMEOUT_MS = 15_000;
/** Before the next connection; doubled while nothing moves. */
const BACKOFF = { firstMs: 20, maxMs: 1_000 };
/**
 * A receiver that has lost what it had by a restart gets the same snapshot again. After this many
 * such restarts, the next broken connection fails the transfer.
 */
const MAX_RESTARTS = 3;

export interface SentFile {
  readonly name: string;
  readonly file: DiskFile;
  readonly size: number;
}

export interface TransferOptions extends Pick<Environment, "clock" | "net" | "scheduler"> {
  /** Resolves when `bytes` may be sent. */
  throttle(bytes: number): Promise<void>;
  readonly files: readonly SentFile[];
  /** What every connection begins with, beside the list of files. */
  readonly first: SnapshotChunkInit;
  /** The progress record, which the transfer updates. */
  readonly delivery: OutgoingSnapshot;
  /** Where the receiver is now. Throws if that is unknown. */
  address(): string;
  isWanted(): boolean;
  onBreak(error: RheaError): void;
}

/** `broken` means that the transfer may succeed on a new connection. */
type Outcome = { readonly kind: "done" } | { readonly kind: "broken" | "failed"; readonly error: RheaError };

interface Connection {
  readonly stream: RpcStream<SnapshotReply, SnapshotChunkInit>;
  /** What the receiver has, by its last response here. */
  writtenBytes: number | undefined;
  outcome: Outcome | undefined;
}

export class Transfer {
  readonly #options: TransferOptions;
  readonly #totalBytes: number;
  #crc = 0;
  /**
   * The length of the prefix of all files that `#crc` covers. Resent bytes must not be hashed again, and the receiver
   * may not resume beyond it, which would leave a gap in the hash.
   */
  #hashedBytes = 0;
  /** Once the receiver has replied, a new connection waits to hear what it has. */
  #hasReplied = false;
  #restarts = 0;
  #lastProgressMs: number;
  #aborted: RheaError | undefined;
  #wake: (() => void) | undefined;

  constructor(options: TransferOptions) {
    this.#options = options;
    this.#totalBytes = options.files.reduce((sum, { size }) => sum + size, 0);
    this.#lastProgressMs = options.clock.monotonicMs();
    options.delivery.totalBytes = this.#totalBytes;
  }

  /** Ms since the receiver last got something new. */
  get stuckMs(): number {
    return this.#options.clock.monotonicMs() - this.#lastProgressMs;
  }

  /** Resolves when the snapshot is durable at the receiver. */
  async run(): Promise<void> {
    let retries = 0;
    for (let windowBytes = WINDOW.firstBytes; ; windowBytes = WINDOW.afterBreakBytes) {
      const previousProgressMs = this.#lastProgressMs;
      const outcome = await this.#connect(windowBytes);
      if (outcome.kind === "done") return;
      const hasProgressed = this.#lastProgressMs > previousProgressMs;
      const hasTimedOut = !hasProgressed && this.stuckMs >= senderTimeoutMs(this.#totalBytes);
      if (outcome.kind === "failed" || hasTimedOut || this.#restarts >= MAX_RESTARTS) throw outcome.error;
      this.#options.onBreak(outcome.error);
      retries = hasProgressed ? 0 : retries + 1;
      await this.#wait(backoffMs(BACKOFF, retries));
    }
  }

  /** Makes {@link Transfer.run} reject. */
  abort(error: RheaError): void {
    this.#aborted ??= error;
    this.#wake?.();
  }

  async #connect(minWindowBytes: number): Promise<Outcome> {
    const { net, first, files } = this.#options;
    this.#requireWanted();
    const channel = net.connect(this.#options.address());
    const stream = channel.stream(RaftMethods.Snapshot);
    const connection: Connection = { stream, writtenBytes: undefined, outcome: undefined };
    stream.listen({
      onMessage: (reply) => {
        connection.outcome ??= this.#onReply(connection, reply);
        this.#wake?.();
      },
      onClose: (thrown) => {
        const error = thrown ?? new RheaError("UNAVAILABLE", "the receiver closed the stream before it answered");
        if (connection.outcome !== undefined) return;
        connection.outcome = { kind: "broken", error: RheaError.from(error) };
        this.#wake?.();
      },
    });
    try {
      const listing = files.map(({ name, size }) => ({ name, size }));
      stream.send({ ...first, files: listing, totalBytes: this.#totalBytes });
      if (this.#hasReplied) await this.#until(connection, () => connection.writtenBytes !== undefined);
      await this.#sendRest(connection, minWindowBytes);
      while (connection.outcome === undefined) await this.#awaitReply(connection);
      return connection.outcome;
    } finally {
      connection.outcome ??= { kind: "done" }; // makes onClose a no-op
      stream.close();
      channel.close();
    }
  }

  /** Sends what the receiver lacks, and the end; less if the connection ends. */
  async #sendRest(connection: Connection, minWindowBytes: number): Promise<void> {
    const written = (): number => connection.writtenBytes ?? 0;
    const isOver = (): boolean => connection.outcome !== undefined;
    const from = written();
    let start = 0;
    for (const [fileIndex, { name, file, size }] of this.#options.files.entries()) {
      for (let offset = Math.max(0, from - start); offset < size && !isOver();) {
        this.#requireWanted();
        const grownBytes = Math.floor(WINDOW.share * (written() - from));
        const windowBytes = Math.min(Math.max(grownBytes, minWindowBytes), WINDOW.maxBytes);
        const length = Math.min(CHUNK_BYTES, windowBytes >> 1, size - offset);
        const data = await file.read(offset, length);
        if (data.length < length) throw new RheaError("CORRUPTION", `file ${name} of a snapshot has become shorter`);
        const end = start + offset + length;
        if (end > this.#hashedBytes) this.#hash(data.subarray(this.#hashedBytes - start - offset));
        await this.#until(connection, () => end - written() <= windowBytes);
        if (isOver()) return;
        await this.#options.throttle(length);
        connection.stream.send({ fileIndex, offset, data });
        offset += length;
      }
      start += size;
    }
    if (!isOver()) connection.stream.send({ end: true, totalCrc: this.#crc });
  }

  #hash(data: Uint8Array): void {
    this.#crc = crc32(data, this.#crc);
    this.#hashedBytes += data.length;
  }

  #onReply(connection: Connection, { error: refusal, done, writtenBytes }: SnapshotReply): Outcome | undefined {
    const { delivery, clock } = this.#options;
    if (refusal !== null) {
      const error = errorFromWire(refusal);
      // To wait for a busy receiver is cheaper than to save the snapshot again.
      return { kind: error.code === "SERVER_BUSY" ? "broken" : "failed", error };
    }
    if (done) return { kind: "done" };
    if (writtenBytes > this.#hashedBytes) {
      const what = `the receiver says that it has ${writtenBytes} bytes of a snapshot, but ${this.#hashedBytes} were sent`;
      return { kind: "failed", error: new RheaError("INVALID_ARGUMENT", what) };
    }
    if (writtenBytes < delivery.writtenBytes) this.#restarts++;
    if (writtenBytes > delivery.writtenBytes) this.#lastProgressMs = clock.monotonicMs();
    this.#hasReplied = true;
    connection.writtenBytes = delivery.writtenBytes = writtenBytes;
    return undefined;
  }

  async #until(connection: Connection, condition: () => boolean): Promise<void> {
    while (connection.outcome === undefined && !condition()) await this.#awaitReply(connection);
  }

  async #awaitReply(connection: Connection): Promise<void> {
    if ((await this.#wait(REPLY_TIMEOUT_MS)) === "woken") return;
    const error = new RheaError("DEADLINE_EXCEEDED", `the receiver has not answered for ${REPLY_TIMEOUT_MS} ms`);
    connection.outcome ??= { kind: "broken", error };
  }

  async #wait(ms: number): Promise<"woken" | "over"> {
    if (this.#aborted !== undefined) throw this.#aborted;
    return new Promise((resolve) => {
      const timer = this.#options.scheduler.setTimer(ms, () => resolve("over"));
      this.#wake = () => {
        timer.cancel();
        resolve("woken");
      };
    });
  }

  #requireWanted(): void {
    if (this.#aborted !== undefined) throw this.#aborted;
    if (!this.#options.isWanted()) throw new RheaError("NOT_LEADER", "the snapshot is not waited for any more");
  }
}
