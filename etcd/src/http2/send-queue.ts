/** Send-side flow control: frames the responses of a Connection's streams, round-robin and one DATA frame at a time. */
import { GRPC_PREFIX_BYTES } from "@rhea/common";
import { unpooled } from "../unpooled.js";
import type { FrameWriter } from "./frame-writer.js";
import {
  ERROR_CODE,
  DEFAULT_WINDOW_BYTES,
  FRAME,
  FRAME_HEADER_BYTES,
  MAX_31_BITS,
  MAX_PAYLOAD_BYTES,
  ConnectionError,
} from "./protocol.js";

/** Estimated overhead of a queued piece. */
const PIECE_BYTES = 256;

/** Throws a ConnectionError if the window would become too large. */
export function addToWindow(window: number, bytes: number): number {
  if (window + bytes > MAX_31_BITS) throw new ConnectionError(ERROR_CODE.flowControl, "a window of over 2^31-1 bytes");
  return window + bytes;
}

/** What the queues of one connection share. */
export class Sender {
  readonly frames: FrameWriter;
  /** The peer's connection window, and its initial stream window. */
  window = DEFAULT_WINDOW_BYTES;
  initialStreamWindow = DEFAULT_WINDOW_BYTES;
  /** Invariant: the sum over the queues. */
  queuedBytes = 0;
  /** Set whenever a part of a response is framed. */
  hasProgressed = false;
  /** The queues that have bytes and a window of their own, the next one first. */
  readonly ready = new Set<{ sendFrame(): void }>();
  readonly #writeBytes: number;

  constructor(frames: FrameWriter, writeBytes: number) {
    this.frames = frames;
    this.#writeBytes = writeBytes;
  }

  /**
   * The longest payload that may be framed now. Nothing is framed ahead of the next write: a small response would have
   * to wait behind it.
   */
  get sendableBytes(): number {
    return Math.min(this.window, MAX_PAYLOAD_BYTES, this.#writeBytes - this.frames.length - FRAME_HEADER_BYTES);
  }

  /** Whether all of these bytes may be framed now, in one frame or several. */
  fits(bytes: number): boolean {
    const framedBytes = bytes + FRAME_HEADER_BYTES * Math.ceil(bytes / MAX_PAYLOAD_BYTES);
    return bytes <= this.window && this.frames.length + framedBytes <= this.#writeBytes;
  }

  /** Fills the next write. */
  fill(): void {
    for (const sendQueue of this.ready) {
      if (this.sendableBytes <= 0) return;
      this.ready.delete(sendQueue);
      sendQueue.sendFrame();
    }
  }
}

/** The responses of one call. */
export class SendQueue {
  /** Whether the response's HEADERS frame has been written. */
  hasHead = false;
  readonly #streamId: number;
  readonly #sender: Sender;
  readonly #owner: { onSent(): void };
  #window: number;
  readonly #pieces: Uint8Array[] = [];
  /** The unsent bytes of all pieces, and the offset into the first. */
  #bytes = 0;
  #offset = 0;
  /** The last message pushed: prefix bytes seen, and payload bytes still missing. */
  #prefixBytes = 0;
  #missingBytes = 0;

  /** `owner` is notified when queued bytes have been framed. */
  constructor(streamId: number, sender: Sender, owner: { onSent(): void }) {
    this.#streamId = streamId;
    this.#sender = sender;
    this.#owner = owner;
    this.#window = sender.initialStreamWindow;
  }

  /** The memory that it holds: a piece stays whole until its last byte is framed. */
  get queuedBytes(): number {
    return this.#bytes + this.#offset + PIECE_BYTES * this.#pieces.length;
  }

  /** Whether what was pushed stops in the middle of a message. */
  get isInMessage(): boolean {
    return this.#prefixBytes > 0;
  }

  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#followMessages(bytes);
    const sender = this.#sender;
    if (this.#bytes === 0 && sender.ready.size === 0 && bytes.length <= this.#window && sender.fits(bytes.length)) {
      for (let at = 0; at < bytes.length; at += MAX_PAYLOAD_BYTES) {
        const payload = bytes.length <= MAX_PAYLOAD_BYTES ? bytes : bytes.subarray(at, at + MAX_PAYLOAD_BYTES);
        this.#beginFrame(payload.length);
        sender.frames.append(payload);
      }
      return;
    }
    this.#pieces.push(unpooled(bytes));
    this.#bytes += bytes.length;
    sender.queuedBytes += bytes.length + PIECE_BYTES;
    this.#enqueue();
  }

  /** `bytes` is negative if the peer's SETTINGS shrink the window. */
  growWindow(bytes: number): void {
    this.#window = addToWindow(this.#window, bytes);
    if (this.#window <= 0) this.#sender.ready.delete(this);
    this.#enqueue();
  }

  /** Writes one DATA frame, and requeues itself if more remains. */
  sendFrame(): void {
    const before = this.queuedBytes;
    let left = Math.min(this.#bytes, this.#window, this.#sender.sendableBytes);
    this.#beginFrame(left);
    this.#bytes -= left;
    for (let piece = this.#pieces[0]; piece !== undefined && left > 0; piece = this.#pieces[0]) {
      const part = piece.subarray(this.#offset, this.#offset + left);
      this.#sender.frames.append(part);
      left -= part.length;
      this.#offset = (this.#offset + part.length) % piece.length;
      if (this.#offset === 0) this.#pieces.shift();
    }
    this.#sender.queuedBytes -= before - this.queuedBytes;
    this.#enqueue();
    this.#owner.onSent();
  }

  /** Drops what is queued. */
  close(): void {
    if (this.#bytes === 0) return;
    this.#sender.queuedBytes -= this.queuedBytes;
    this.#sender.ready.delete(this);
    this.#pieces.length = this.#bytes = this.#offset = 0;
  }

  #enqueue(): void {
    if (this.#bytes > 0 && this.#window > 0) this.#sender.ready.add(this);
  }

  #beginFrame(bytes: number): void {
    const sender = this.#sender;
    if (!this.hasHead) sender.frames.head(this.#streamId);
    this.hasHead = sender.hasProgressed = true;
    this.#window -= bytes;
    sender.window -= bytes;
    sender.frames.begin(FRAME.data, 0, this.#streamId, bytes);
  }

  #followMessages(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      if (this.#prefixBytes < GRPC_PREFIX_BYTES) {
        if (this.#prefixBytes++ > 0) this.#missingBytes = this.#missingBytes * 256 + (bytes[at] ?? 0);
        at++;
      } else {
        const count = Math.min(this.#missingBytes, bytes.length - at);
        this.#missingBytes -= count;
        at += count;
      }
      if (this.#prefixBytes === GRPC_PREFIX_BYTES && this.#missingBytes === 0) this.#prefixBytes = 0;
    }
  }
}
