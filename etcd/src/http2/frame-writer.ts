/** Serializes frames into a Connection's next write. Headers use no dynamic table, so common blocks are constants. */
import { EMPTY_BYTES, fromLatin1 } from "@rhea/common";
import type { Status } from "../call.js";
import { CODE } from "../status.js";
import { FLAG, FRAME, FRAME_HEADER_BYTES } from "./protocol.js";

/**
 * Percent-encoding takes up to nine bytes per character, and the trailers must stay below some clients' limit of 8 KiB.
 */
const MAX_STATUS_CHARS = 800;
/** Sets the table's size to 0. A peer that has lowered its limit requires this update, which any block may repeat. */
const NO_TABLE = "\x20";

/** An HPACK string literal, in Latin-1. Its length is encoded in at most three bytes, which suffices for 16 KiB. */
function literal(text: string): string {
  const over = text.length - 127;
  if (over < 0) return String.fromCharCode(text.length) + text;
  return (over < 128 ? String.fromCharCode(127, over) : String.fromCharCode(127, 128 | (over & 127), over >> 7)) + text;
}

function headFields(httpStatus: number, type = "application/grpc"): string {
  return `${httpStatus === 200 ? "\x88" : `\x08${literal(String(httpStatus))}`}\x0f\x10${literal(type)}`;
}

function statusFields({ code, message }: Status): string {
  const fields = `\0${literal("grpc-status")}${literal(String(code))}`;
  if (message === "") return fields;
  // No header may begin or end with a space.
  const escaped = Buffer.from(message.slice(0, MAX_STATUS_CHARS))
    .toString("latin1")
    .replace(/[^ -$&-~]|^ | $/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);
  return `${fields}\0${literal("grpc-message")}${literal(escaped)}`;
}

const HEAD = fromLatin1(NO_TABLE + headFields(200));
const SUCCESS = fromLatin1(NO_TABLE + statusFields({ code: CODE.ok, message: "" }));

export class FrameWriter {
  /** Bytes that have not been taken. */
  length = 0;
  #bytes = EMPTY_BYTES;
  /** The next write is likely to be as long as the last. */
  #lastTaken = 0;
  readonly #onFrame: () => void;

  /** `onFrame` runs before the frame's payload is appended, so it may schedule a `take` but must not call it. */
  constructor(onFrame: () => void) {
    this.#onFrame = onFrame;
  }

  /** Takes up to `max` bytes off the front. They are never overwritten, so the socket may keep them. */
  take(max: number): Buffer {
    const taken = this.#bytes.subarray(0, Math.min(max, this.length));
    this.length -= taken.length;
    this.#bytes = this.length === 0 ? EMPTY_BYTES : this.#bytes.subarray(taken.length);
    this.#lastTaken = taken.length;
    return taken;
  }

  /** Writes a frame header and reserves the payload. Append exactly `payloadBytes` before the next frame or `take`. */
  begin(type: number, flags: number, streamId: number, payloadBytes: number): void {
    const at = this.length;
    const needed = at + FRAME_HEADER_BYTES + payloadBytes;
    if (needed > this.#bytes.length) {
      const grown = Buffer.allocUnsafe(Math.max(needed + 128, 2 * at, this.#lastTaken));
      if (at > 0) this.#bytes.copy(grown, 0, 0, at);
      this.#bytes = grown;
    }
    this.#bytes.writeInt32BE((payloadBytes << 8) | type, at);
    this.#bytes[at + 4] = flags;
    this.length = this.#bytes.writeInt32BE(streamId, at + 5);
    this.#onFrame();
  }

  append(bytes: Uint8Array): void {
    this.#bytes.set(bytes, this.length);
    this.length += bytes.length;
  }

  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    this.begin(type, flags, streamId, payload.length);
    this.append(payload);
  }

  /** The headers before a call's first response. */
  head(streamId: number): void {
    this.frame(FRAME.headers, FLAG.endHeaders, streamId, HEAD);
  }

  httpHead(streamId: number, httpStatus: number, type: string): void {
    this.frame(FRAME.headers, FLAG.endHeaders, streamId, fromLatin1(NO_TABLE + headFields(httpStatus, type)));
  }

  /** Ends a call whose headers were sent. */
  trailers(streamId: number, status: Status): void {
    const isPlain = status.code === CODE.ok && status.message === "";
    const block = isPlain ? SUCCESS : fromLatin1(NO_TABLE + statusFields(status));
    this.frame(FRAME.headers, FLAG.endHeaders | FLAG.endStream, streamId, block);
  }

  /** Ends a call with gRPC's Trailers-Only response. */
  trailersOnly(streamId: number, status: Status, httpStatus = 200): void {
    const block = fromLatin1(NO_TABLE + headFields(httpStatus) + statusFields(status));
    this.frame(FRAME.headers, FLAG.endHeaders | FLAG.endStream, streamId, block);
  }

  reset(streamId: number, errorCode: number): void {
    this.begin(FRAME.reset, 0, streamId, 4);
    this.#number(errorCode);
  }

  windowUpdate(streamId: number, bytes: number): void {
    this.begin(FRAME.windowUpdate, 0, streamId, 4);
    this.#number(bytes);
  }

  settings(values: readonly (readonly [setting: number, value: number])[]): void {
    this.begin(FRAME.settings, 0, 0, 6 * values.length);
    for (const [setting, value] of values) {
      this.length = this.#bytes.writeUInt16BE(setting, this.length);
      this.#number(value);
    }
  }

  goAway(lastStreamId: number, errorCode: number, why: string): void {
    const text = Buffer.from(why);
    this.begin(FRAME.goAway, 0, 0, 8 + text.length);
    this.#number(lastStreamId);
    this.#number(errorCode);
    this.append(text);
  }

  #number(value: number): void {
    this.length = this.#bytes.writeUInt32BE(value, this.length);
  }
}
