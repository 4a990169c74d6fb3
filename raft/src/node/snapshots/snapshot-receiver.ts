/** The server side of the snapshot RPC: validates each stream, and attaches it to a new or resumed transfer. */
import { createHash } from "node:crypto";
import { RheaError, type Caller, type Logger, type RpcServer, type Scheduler } from "@rhea/common";
import { RaftMethods, type Handshake, type RaftMessage, type SnapshotChunk } from "@rhea/proto";
import { checkSnapshotFileName } from "../../snapshot/snapshot-files.js";
import type { Handshaker } from "../../transport/handshake.js";
import type { SavedSnapshot } from "../api.js";
import type { InstalledSnapshot } from "../apply.js";
import { snapshotMetaFromWire } from "../messages/message-codec.js";
import { replyAndClose, IncomingSnapshot, type ChunkStream } from "./incoming-snapshot.js";
import { ChunkWriter } from "./chunk-writer.js";
import type { SnapshotStaging } from "./snapshot-staging.js";

/** How many completed transfers are remembered, for senders that missed the final reply. */
const MAX_COMPLETED = 256;

export interface SnapshotReceiveOptions {
  readonly maxSnapshots: number;
  readonly staging: SnapshotStaging;
  readonly handshaker: Handshaker;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  /** Why this snapshot is not wanted, or undefined. */
  check(fromStore: number, header: RaftMessage): RheaError | undefined;
  /** Passes the staged snapshot to its group. `done` is called once it is durable or has failed. */
  deliver(
    fromStore: number,
    header: RaftMessage,
    staged: InstalledSnapshot,
    done: (error: RheaError | undefined) => void,
  ): void;
}

/** What the first message of a connection says. */
interface TransferRequest {
  /** The same for all connections of one transfer, and for no other. */
  readonly key: string;
  readonly handshake: Handshake;
  readonly header: RaftMessage;
  readonly saved: SavedSnapshot;
  readonly sizes: readonly number[];
}

/** Receives a limited number of snapshots at once, and keeps as many more whose connections broke. */
export class SnapshotReceiver {
  readonly totals = { snapshotsReceived: 0 };
  readonly #options: SnapshotReceiveOptions;
  readonly #streams = new Set<ChunkStream>();
  /** By key, the oldest first. */
  readonly #incoming = new Map<string, IncomingSnapshot>();
  readonly #done = new Set<string>();

  constructor(options: SnapshotReceiveOptions) {
    this.#options = options;
  }

  /** Snapshots being received now. */
  get count(): number {
    return [...this.#incoming.values()].filter(({ isInterrupted }) => !isInterrupted).length;
  }

  /** Registers the method on the owner's server. */
  addTo(server: RpcServer): void {
    server.stream(RaftMethods.Snapshot, (stream: ChunkStream) => this.#accept(stream));
  }

  close(): void {
    const error = new RheaError("SHUTTING_DOWN", "the store is closing");
    for (const stream of this.#streams) stream.close(error);
    for (const incoming of this.#incoming.values()) incoming.abort(error);
  }

  #accept(stream: ChunkStream): void {
    this.#streams.add(stream);
    let incoming: IncomingSnapshot | undefined;
    let isFirst = true;
    stream.listen({
      onMessage: (chunk) => {
        if (isFirst) incoming = this.#handshake(stream, chunk);
        else incoming?.take(stream, chunk);
        isFirst = false;
      },
      onClose: () => {
        this.#streams.delete(stream);
        incoming?.detach(stream);
      },
    });
  }

  /** Handles a stream's first message. Returns undefined if the stream was closed instead. */
  #handshake(stream: ChunkStream, chunk: SnapshotChunk): IncomingSnapshot | undefined {
    try {
      const request = this.#read(chunk, stream.caller);
      const incoming = this.#done.has(request.key) ? undefined : this.#admit(request);
      if (incoming === undefined) replyAndClose(stream, undefined);
      else incoming.attach(stream);
      return incoming;
    } catch (thrown) {
      const error = RheaError.from(thrown);
      this.#warn(chunk.handshake?.storeId, error);
      replyAndClose(stream, error);
      return undefined;
    }
  }

  #read(chunk: SnapshotChunk, caller: Caller | undefined): TransferRequest {
    const { handshake, header, files, transfer } = chunk;
    if (handshake === null || header === null || header.snapshot === null) {
      throw new RheaError("INVALID_ARGUMENT", "a snapshot must begin with a handshake and a header");
    }
    const refusal = this.#options.handshaker.check(handshake, caller);
    if (refusal !== undefined) throw refusal;
    for (const { name } of files) checkSnapshotFileName(name);
    const saved: SavedSnapshot = { ...snapshotMetaFromWire(header.snapshot), names: files.map(({ name }) => name) };
    const sizes = files.map(({ size }) => size);
    const senderBoot = [handshake.storeId, handshake.incarnation, [...handshake.bootNonce]];
    const identity = JSON.stringify([senderBoot, transfer, header.groupId, header.toPeer, header.term, saved, sizes]);
    const key = createHash("sha256").update(identity).digest("base64");
    return { key, handshake, header, saved, sizes };
  }

  /**
   * The sender acts on the error's code: it reconnects with the same snapshot after SERVER_BUSY, and gives that
   * snapshot up after any other refusal.
   */
  #admit(request: TransferRequest): IncomingSnapshot {
    const { maxSnapshots } = this.#options;
    const known = this.#incoming.get(request.key);
    if (known?.isDelivered === true) return known;
    if (known === undefined && this.count >= maxSnapshots) {
      throw new RheaError("SERVER_BUSY", `${this.count} snapshots are being received: retry later`);
    }
    const refusal = this.#options.check(request.handshake.storeId, request.header);
    if (refusal !== undefined) throw refusal;
    if (known !== undefined) return known;
    const replaced = new RheaError("UNAVAILABLE", "its connection broke, and another snapshot has taken its place");
    const interrupted = () => [...this.#incoming.values()].filter(({ isInterrupted }) => isInterrupted);
    for (const incoming of interrupted()) if (incoming.groupId === request.header.groupId) incoming.abort(replaced);
    if (this.#incoming.size >= 2 * maxSnapshots) interrupted()[0]?.abort(replaced);
    return this.#begin(request);
  }

  #begin(request: TransferRequest): IncomingSnapshot {
    const { key, header, saved, sizes } = request;
    const { storeId } = request.handshake;
    const { staging, handshaker, scheduler, logger } = this.#options;
    const incoming = new IncomingSnapshot({
      groupId: header.groupId,
      writer: new ChunkWriter(staging, saved, sizes),
      ready: handshaker.whenRecorded(storeId),
      scheduler,
      logger,
      deliver: (staged, done) => this.#options.deliver(storeId, header, staged, done),
      onEnd: (error) => {
        this.#incoming.delete(key);
        if (error === undefined) {
          this.#done.add(key);
          this.totals.snapshotsReceived++;
        } else this.#warn(storeId, error);
        const [oldest = ""] = this.#done;
        if (this.#done.size > MAX_COMPLETED) this.#done.delete(oldest);
      },
    });
    this.#incoming.set(key, incoming);
    return incoming;
  }

  #warn(fromStore: number | undefined, { code, message: why }: RheaError): void {
    this.#options.logger.log("warn", "receiving a snapshot failed", { fromStore, code, why });
  }
}
