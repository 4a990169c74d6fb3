/**
 * Reassembles a Stream's gRPC requests and manages its receive window. A request longer than the window first reserves
 * its whole length from the connection's semaphore, so it can always finish, however many others wait.
 */
import { EMPTY_BYTES, GRPC_PREFIX_BYTES } from "@rhea/common";
import { messageTooLarge, type Status } from "../call.js";
import { CODE } from "../status.js";
import { decompress } from "./decompress.js";
import type { FrameReader } from "./frame-reader.js";
import type { FrameWriter } from "./frame-writer.js";
import { PER_CALL } from "./limits.js";

const WINDOW_BYTES = PER_CALL.windowBytes;

/** A call's connection. */
export interface RequestReaderHost {
  readonly maxMessageBytes: number;
  /** Memory of its calls and their unfinished requests. */
  heldBytes: number;
  /** Schedules a write, and a check of the memory limits. */
  wake(): void;
  /** Acquires from the semaphores of the connection and then of its keyspace, as `Semaphore.acquire` does. */
  reserve(bytes: number, onGranted: () => void): () => void;
}

export class RequestReader {
  /** The receive window in bytes. Negative if the client sent more before it received our SETTINGS. */
  window: number = WINDOW_BYTES;
  readonly #streamId: number;
  readonly #frames: FrameWriter;
  readonly #host: RequestReaderHost;
  /** The next request: prefix bytes received, the length read from them, and the payload so far. */
  #prefixBytes = 0;
  #length = 0;
  #gathered = EMPTY_BYTES;
  #gatheredBytes = 0;
  /** Set while the next request has a reservation or waits for one. */
  #release: (() => void) | undefined;
  #hasReservation = false;
  #stalledTicks = 0;
  /** The last large request keeps its reservation until the response, because the handler still holds it. */
  #releaseLast: (() => void) | undefined;
  #isHeld = false;
  #isCompressed = false;
  /**
   * Decompressed size of the last compressed request. Flow control saw only its compressed size, so it is counted until
   * its response.
   */
  #inflatedBytes = 0;

  constructor(streamId: number, frames: FrameWriter, host: RequestReaderHost) {
    this.#streamId = streamId;
    this.#frames = frames;
    this.#host = host;
  }

  get isInRequest(): boolean {
    return this.#prefixBytes > 0;
  }

  /**
   * Reads a frame up to the end of one request. Returns it if it is whole, or the status with which the call must end.
   */
  read(frame: FrameReader, encoding: string): Buffer | Status | undefined {
    while (this.#prefixBytes < GRPC_PREFIX_BYTES) {
      if (frame.at === frame.end) return undefined;
      const byte = frame.bytes[frame.at++] ?? 0;
      if (this.#prefixBytes++ > 0) this.#length = this.#length * 256 + byte;
      else if (byte > 1) return { code: CODE.internal, message: `grpc: received unexpected payload format ${byte}` };
      else this.#isCompressed = byte === 1;
    }
    const length = this.#length;
    const maxBytes = this.#host.maxMessageBytes;
    if (length > maxBytes) return messageTooLarge(length, maxBytes);
    const count = Math.min(frame.unreadBytes, length - this.#gatheredBytes);
    this.#reserve(this.#gatheredBytes + count);
    this.#gatheredBytes += frame.bytes.copy(this.#gathered, this.#gatheredBytes, frame.at, frame.at + count);
    frame.at += count;
    if (count > 0) this.#stalledTicks = 0;
    if (this.#gatheredBytes < length) return undefined;
    const request = this.#gathered;
    if (this.#hasReservation) [this.#releaseLast, this.#release] = [this.#release, undefined];
    this.#forgetRequest();
    if (!this.#isCompressed) return request;
    const inflated = decompress(request, encoding, maxBytes);
    this.#host.wake();
    if (inflated instanceof Uint8Array) this.#countInflated(inflated.length);
    return inflated;
  }

  /** Sends a WINDOW_UPDATE if one is due, after reserving memory for a large request. */
  replenishWindow(): void {
    if (this.#isHeld) return;
    if (this.#hasReservation || this.#prefixBytes < GRPC_PREFIX_BYTES || this.#length <= WINDOW_BYTES) {
      this.#growWindow();
    } else if (this.#release === undefined) {
      this.onResponse();
      this.#release = this.#host.reserve(this.#length, () => {
        this.#hasReservation = true;
        this.#growWindow();
      });
    }
  }

  /**
   * Stops new window updates. A request that has its reservation may still finish; one that waits for it leaves the
   * queue. Call `replenishWindow` to resume.
   */
  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    if (isHeld && !this.#hasReservation) this.#releaseReservation();
  }

  onResponse(): void {
    this.#countInflated(0);
    this.#releaseLast?.();
    this.#releaseLast = undefined;
  }

  /** Returns the number of ticks for which a request with a reservation has made no progress. */
  tick(): number {
    return this.#hasReservation ? ++this.#stalledTicks : 0;
  }

  /** Releases its buffer and reservations. */
  close(): void {
    this.#forgetRequest();
    this.onResponse();
  }

  /** Always a copy: a view would keep the socket's whole chunk. */
  #reserve(bytes: number): void {
    if (bytes <= this.#gathered.length) return;
    const size = this.#hasReservation
      ? this.#length
      : Math.min(this.#length, bytes <= WINDOW_BYTES ? WINDOW_BYTES : 2 * bytes);
    const grown = Buffer.allocUnsafe(size);
    if (this.#gatheredBytes > 0) this.#gathered.copy(grown, 0, 0, this.#gatheredBytes);
    this.#host.heldBytes += size - this.#gathered.length;
    this.#gathered = grown;
  }

  #countInflated(bytes: number): void {
    this.#host.heldBytes += bytes - this.#inflatedBytes;
    this.#inflatedBytes = bytes;
  }

  #growWindow(): void {
    const wanted = WINDOW_BYTES + (this.#hasReservation ? this.#length - this.#gatheredBytes : 0);
    if (wanted - this.window < WINDOW_BYTES / 2) return;
    this.#frames.windowUpdate(this.#streamId, wanted - this.window);
    this.window = wanted;
  }

  #forgetRequest(): void {
    this.#prefixBytes = this.#length = this.#gatheredBytes = this.#stalledTicks = 0;
    this.#host.heldBytes -= this.#gathered.length;
    this.#gathered = EMPTY_BYTES;
    this.#hasReservation = false;
    this.#releaseReservation();
  }

  #releaseReservation(): void {
    this.#release?.();
    this.#release = undefined;
  }
}
