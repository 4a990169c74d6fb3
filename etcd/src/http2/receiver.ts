/**
 * Handles a Connection's incoming frames in small steps (RFC 9113, section 6). Nearly every protocol error closes the
 * connection, as no gRPC client makes one.
 */
import { EMPTY_BYTES, type TransientMap } from "@rhea/common";
import { FrameReader } from "./frame-reader.js";
import { HeaderDecoder, type Field } from "./hpack.js";
import { PER_CALL, PER_CONNECTION } from "./limits.js";
import type { PingAcks } from "./ping-acks.js";
import { addToWindow, type Sender } from "./send-queue.js";
import {
  ERROR_CODE,
  DEFAULT_WINDOW_BYTES,
  FLAG,
  FRAME,
  FRAME_HEADER_BYTES,
  MAX_PAYLOAD_BYTES,
  SETTING,
  ConnectionError,
} from "./protocol.js";
import type { Stream } from "./stream.js";

interface ReceiverHost {
  readonly sender: Sender;
  readonly streams: Pick<TransientMap<number, Stream>, "get" | "values">;
  wake(): void;
  /** `isLast`: no requests follow the headers. */
  onRequest(streamId: number, fields: readonly Field[], isLast: boolean): void;
  readonly pings: PingAcks;
  onPingAck(payload: Buffer): void;
}

/** A header block that awaits CONTINUATION frames. */
interface OpenBlock {
  readonly streamId: number;
  readonly isLast: boolean;
  readonly bytes: Buffer;
  length: number;
  /** Includes the frame headers, so that empty frames count too. */
  sentBytes: number;
}

const protocolError = (what: string): ConnectionError => new ConnectionError(ERROR_CODE.protocol, what);

export class Receiver {
  readonly frame = new FrameReader();
  readonly #host: ReceiverHost;
  readonly #decoder = new HeaderDecoder();
  #highestId = 0;
  #hasSettings = false;
  /**
   * Until the SETTINGS are acknowledged, the peer may assume the default stream window, so the connection window stays
   * at its default too.
   */
  #hasSettingsAck = false;
  #window = DEFAULT_WINDOW_BYTES;
  #block: OpenBlock | undefined;
  /** The stream of the present frame, while that has more requests. */
  #reading: Stream | undefined;

  /** Sends our settings. */
  constructor(host: ReceiverHost) {
    this.#host = host;
    host.sender.frames.settings([
      [SETTING.streams, PER_CONNECTION.calls],
      [SETTING.window, PER_CALL.windowBytes],
      [SETTING.headerBytes, PER_CALL.headerBytes],
    ]);
  }

  /** Handles one frame, or one request of a frame. False: more bytes are needed. Throws a ConnectionError. */
  step(): boolean {
    if (this.#reading !== undefined) this.#readData(this.#reading);
    else if (this.frame.next()) this.#onFrame(this.frame);
    else return false;
    return true;
  }

  #onFrame(frame: FrameReader): void {
    const { type } = frame;
    if (!this.#hasSettings && type !== FRAME.settings) throw protocolError("the first frame is not SETTINGS");
    if (this.#block !== undefined) this.#onContinuation(frame, this.#block);
    else if (type === FRAME.data) this.#onData(frame);
    else if (type === FRAME.headers) this.#onHeaders(frame);
    else if (type === FRAME.windowUpdate) this.#onWindowUpdate(frame);
    else if (type === FRAME.reset) this.#onReset(frame);
    else if (type === FRAME.priority) this.#onPriority(frame);
    else if (type === FRAME.pushPromise || type === FRAME.continuation)
      throw protocolError(`a stray frame of type ${type}`);
    else if (type === FRAME.ping || type === FRAME.settings || type === FRAME.goAway) {
      if (frame.streamId !== 0) throw protocolError(`a frame of type ${type} on stream ${frame.streamId}`);
      if (type === FRAME.ping) this.#onPing(frame);
      if (type === FRAME.settings) this.#onSettings(frame);
    }
  }

  /** Returns undefined for a closed stream. That is no error, because the peer may not have seen the close yet. */
  #streamOf({ type, streamId }: FrameReader): Stream | undefined {
    if (streamId % 2 === 0 || streamId > this.#highestId)
      throw protocolError(`a frame of type ${type} on stream ${streamId}, which was never opened`);
    return this.#host.streams.get(streamId);
  }

  #onData(frame: FrameReader): void {
    const stream = this.#streamOf(frame);
    const bytes = frame.unreadBytes;
    frame.unpad();
    this.#window -= bytes;
    if (this.#window < 0)
      throw new ConnectionError(ERROR_CODE.flowControl, "more data than the connection's window allows");
    this.#replenishWindow();
    if (stream === undefined) return;
    if (stream.hasAllRequests)
      throw new ConnectionError(ERROR_CODE.streamClosed, `data after the end of stream ${stream.id}`);
    stream.requests.window -= bytes;
    if (bytes > 0 && stream.requests.window < 0 && this.#hasSettingsAck)
      throw new ConnectionError(ERROR_CODE.flowControl, `more data than stream ${stream.id}'s window allows`);
    stream.hasAllRequests = frame.has(FLAG.endStream);
    this.#readData(stream);
  }

  #readData(stream: Stream): void {
    stream.read(this.frame);
    this.#reading = this.frame.unreadBytes > 0 ? stream : undefined;
    if (this.#reading === undefined) stream.afterFrame();
  }

  #replenishWindow(): void {
    if (!this.#hasSettingsAck || this.#window > PER_CONNECTION.windowBytes / 2) return;
    this.#host.sender.frames.windowUpdate(0, PER_CONNECTION.windowBytes - this.#window);
    this.#window = PER_CONNECTION.windowBytes;
  }

  #onHeaders(frame: FrameReader): void {
    const { streamId } = frame;
    if (streamId % 2 === 0) throw protocolError(`headers on stream ${streamId}`);
    frame.unpad();
    if (frame.has(FLAG.priority)) this.#skipPriority(frame);
    const isLast = frame.has(FLAG.endStream);
    if (frame.has(FLAG.endHeaders)) {
      this.#onFields(streamId, this.#decoder.decode(frame.bytes, frame.at, frame.end), isLast);
      return;
    }
    const bytes = Buffer.allocUnsafe(Math.max(PER_CALL.headerBytes, frame.unreadBytes));
    const length = frame.bytes.copy(bytes, 0, frame.at, frame.end);
    this.#block = { streamId, isLast, bytes, length, sentBytes: length };
  }

  #onContinuation(frame: FrameReader, block: OpenBlock): void {
    if (frame.type !== FRAME.continuation || frame.streamId !== block.streamId)
      throw protocolError(`a frame of type ${frame.type} in the middle of headers`);
    block.sentBytes += FRAME_HEADER_BYTES + frame.unreadBytes;
    if (block.sentBytes > PER_CALL.headerBytes)
      throw new ConnectionError(ERROR_CODE.enhanceYourCalm, `headers of over ${PER_CALL.headerBytes} bytes`);
    block.length += frame.bytes.copy(block.bytes, block.length, frame.at, frame.end);
    if (!frame.has(FLAG.endHeaders)) return;
    this.#block = undefined;
    this.#onFields(block.streamId, this.#decoder.decode(block.bytes, 0, block.length), block.isLast);
  }

  #onFields(streamId: number, fields: readonly Field[], isLast: boolean): void {
    if (streamId > this.#highestId) {
      this.#highestId = streamId;
      this.#host.onRequest(streamId, fields, isLast);
      return;
    }
    const stream = this.#host.streams.get(streamId);
    if (stream?.hasAllRequests === true)
      throw new ConnectionError(ERROR_CODE.streamClosed, `headers after the end of stream ${streamId}`);
    const areTrailers = isLast && !fields.some(({ name }) => name.startsWith(":"));
    if (!areTrailers) throw protocolError(`a request on stream ${streamId} after one on ${this.#highestId}`);
    if (stream === undefined) return;
    stream.hasAllRequests = true;
    stream.afterFrame();
  }

  #onPriority(frame: FrameReader): void {
    if (frame.streamId === 0) throw protocolError("a priority for stream 0");
    frame.requireLength(5);
    this.#skipPriority(frame);
  }

  #skipPriority(frame: FrameReader): void {
    if (frame.read31Bits() === frame.streamId) throw protocolError(`stream ${frame.streamId} depends on itself`);
    if (++frame.at > frame.end) throw new ConnectionError(ERROR_CODE.frameSize, "a priority without a weight");
  }

  #onReset(frame: FrameReader): void {
    frame.requireLength(4);
    this.#streamOf(frame)?.cancel();
  }

  #onWindowUpdate(frame: FrameReader): void {
    frame.requireLength(4);
    const bytes = frame.read31Bits();
    if (bytes === 0) throw protocolError("a window that grows by 0");
    const { sender } = this.#host;
    if (frame.streamId === 0) sender.window = addToWindow(sender.window, bytes);
    else this.#streamOf(frame)?.sendQueue.growWindow(bytes);
    if (sender.ready.size > 0) this.#host.wake();
  }

  #onPing(frame: FrameReader): void {
    frame.requireLength(8);
    const payload = frame.bytes.subarray(frame.at, frame.end);
    if (frame.has(FLAG.ack)) this.#host.onPingAck(payload);
    else this.#host.pings.onPing(payload);
  }

  #onSettings(frame: FrameReader): void {
    if (frame.has(FLAG.ack)) {
      frame.requireLength(0);
      this.#hasSettingsAck = true;
      this.#replenishWindow();
      return;
    }
    frame.requireLength(frame.unreadBytes - (frame.unreadBytes % 6));
    const { sender, streams } = this.#host;
    let window = sender.initialStreamWindow;
    for (let at = frame.at; at < frame.end; at += 6) {
      const setting = frame.bytes.readUInt16BE(at);
      const value = frame.bytes.readUInt32BE(at + 2);
      if (setting === SETTING.window) window = addToWindow(0, value);
      const isWrongSize = setting === SETTING.frameBytes && (value < MAX_PAYLOAD_BYTES || value >= 2 ** 24);
      if (isWrongSize || (setting === SETTING.push && value > 1)) throw protocolError(`setting ${setting} is ${value}`);
    }
    const added = window - sender.initialStreamWindow;
    sender.initialStreamWindow = window;
    if (added !== 0) for (const stream of streams.values()) stream.sendQueue.growWindow(added);
    this.#hasSettings = true;
    sender.frames.frame(FRAME.settings, FLAG.ack, 0, EMPTY_BYTES);
  }
}
