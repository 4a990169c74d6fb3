/** Takes in the connections that bring snapshots: judges each, and finds the snapshot that it begins or goes on with. */
import { createHash } from "node:crypto";
import { RheaError, type Caller, type Logger, type RpcServer, type Scheduler } from "@rhea/common";
import { RaftMethods, type Handshake, type RaftMessage, type SnapshotChunk } from "@rhea/proto";
import { checkSnapshotFileName } from "../../snapshot/snapshot-files.js";
import type { IdentityBook } from "../../transport/handshake.js";
import type { SavedSnapshot } from "../api.js";
import type { InstalledSnapshot } from "../apply.js";
import { snapshotMetaFromWire } from "../messages/message-codec.js";
import { answerAndClose, Arrival, type ChunkStream } from "./incoming-snapshot.js";
import { Reception } from "./chunk-writer.js";
import type { SnapshotStaging } from "./snapshot-staging.js";

/** Transfers that are remembered as done, for senders that did not hear it. */
const DONE_KEPT = 256;

export interface SnapshotReceiveOptions {
  readonly maxSnapshots: number;
  readonly staging: SnapshotStaging;
  readonly identities: IdentityBook;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  /** Why this snapshot is not wanted, or undefined. */
  judge(fromStore: number, header: RaftMessage): RheaError | undefined;
  /** Hands the sealed snapshot over; `done` is called once it is durable or has failed. */
  deliver(
    fromStore: number,
    header: RaftMessage,
    staged: InstalledSnapshot,
    done: (error: RheaError | undefined) => void,
  ): void;
}

/** What the first message of a connection says. */
interface Offer {
  /** The same for all connections of one transfer, and for no other. */
  readonly key: string;
  readonly mayResume: boolean;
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
  readonly #arrivals = new Map<string, Arrival>();
  readonly #done = new Set<string>();
  #unnumbered = 0;

  constructor(options: SnapshotReceiveOptions) {
    this.#options = options;
  }

  /** Snapshots being received now. */
  get count(): number {
    return [...this.#arrivals.values()].filter(({ isInterrupted }) => !isInterrupted).length;
  }

  /** Registers the method on the owner's server. */
  addTo(server: RpcServer): void {
    server.stream(RaftMethods.Snapshot, (stream: ChunkStream) => this.#accept(stream));
  }

  close(): void {
    const error = new RheaError("SHUTTING_DOWN", "the store is closing");
    for (const stream of this.#streams) stream.close(error);
    for (const arrival of this.#arrivals.values()) arrival.abort(error);
  }

  #accept(stream: ChunkStream): void {
    this.#streams.add(stream);
    let arrival: Arrival | undefined;
    let isFirst = true;
    stream.listen({
      onMessage: (chunk) => {
        if (isFirst) arrival = this.#greet(stream, chunk);
        else arrival?.take(stream, chunk);
        isFirst = false;
      },
      onClose: (error) => {
        this.#streams.delete(stream);
        arrival?.detach(stream, error);
      },
    });
  }

  /** Undefined: the stream has had its last answer. */
  #greet(stream: ChunkStream, chunk: SnapshotChunk): Arrival | undefined {
    try {
      const offer = this.#read(chunk, stream.caller);
      const arrival = this.#done.has(offer.key) ? undefined : this.#admit(offer);
      if (arrival === undefined) answerAndClose(stream, undefined);
      else arrival.attach(stream);
      return arrival;
    } catch (thrown) {
      const error = RheaError.from(thrown);
      this.#warn(chunk.handshake?.storeId, error);
      answerAndClose(stream, error);
      return undefined;
    }
  }

  #read({ handshake, header, files, transfer }: SnapshotChunk, caller: Caller | undefined): Offer {
    if (handshake === null || header === null || header.snapshot === null) {
      throw new RheaError("INVALID_ARGUMENT", "a snapshot must begin with a handshake and a header");
    }
    const refusal = this.#options.identities.check(handshake, caller);
    if (refusal !== undefined) throw refusal;
    for (const { name } of files) checkSnapshotFileName(name);
    const saved: SavedSnapshot = { ...snapshotMetaFromWire(header.snapshot), names: files.map(({ name }) => name) };
    const sizes = files.map(({ size }) => size);
    const life = [handshake.storeId, handshake.incarnation, [...handshake.bootNonce]];
    const number = transfer > 0 ? transfer : -++this.#unnumbered;
    const facts = JSON.stringify([life, number, header.groupId, header.toPeer, header.term, saved, sizes]);
    const key = createHash("sha256").update(facts).digest("base64");
    return { key, mayResume: transfer > 0, handshake, header, saved, sizes };
  }

  #admit(offer: Offer): Arrival {
    const { maxSnapshots } = this.#options;
    const known = this.#arrivals.get(offer.key);
    if (known?.isHandedOver === true) return known;
    if (known === undefined && this.count >= maxSnapshots) {
      throw new RheaError("SERVER_BUSY", `${this.count} snapshots are being received: retry later`);
    }
    const refusal = this.#options.judge(offer.handshake.storeId, offer.header);
    if (refusal !== undefined) throw refusal;
    if (known !== undefined) return known;
    const replaced = new RheaError("UNAVAILABLE", "its connection broke, and another snapshot has taken its place");
    const interrupted = () => [...this.#arrivals.values()].filter(({ isInterrupted }) => isInterrupted);
    for (const arrival of interrupted()) if (arrival.groupId === offer.header.groupId) arrival.abort(replaced);
    if (this.#arrivals.size >= 2 * maxSnapshots) interrupted()[0]?.abort(replaced);
    return this.#begin(offer);
  }

  #begin({ key, mayResume, handshake: { storeId }, header, saved, sizes }: Offer): Arrival {
    const { staging, identities, scheduler, logger } = this.#options;
    const arrival = new Arrival({
      groupId: header.groupId,
      reception: new Reception(staging, saved, sizes),
      mayResume,
      ready: identities.whenNoted(storeId),
      scheduler,
      logger,
      deliver: (staged, done) => this.#options.deliver(storeId, header, staged, done),
      onEnd: (error) => {
        this.#arrivals.delete(key);
        if (error === undefined) {
          this.#done.add(key);
          this.totals.snapshotsReceived++;
        } else this.#warn(storeId, error);
        const [oldest = ""] = this.#done;
        if (this.#done.size > DONE_KEPT) this.#done.delete(oldest);
      },
    });
    this.#arrivals.set(key, arrival);
    return arrival;
  }

  #warn(fromStore: number | undefined, { code, message: why }: RheaError): void {
    this.#options.logger.log("warn", "receiving a snapshot failed", { fromStore, code, why });
  }
}
