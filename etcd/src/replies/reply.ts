/**
 * A lazily encoded protobuf response. It holds references to key versions and reads their values only while it is sent,
 * so a GiB range takes a few bytes per key until then.
 */
import { EMPTY_BYTES, GRPC_PREFIX_BYTES } from "@rhea/common";
import type { Version } from "../state/key-index.js";
import { unpooled } from "../unpooled.js";
import type { Work } from "../work.js";

/** A number stands for its varint. */
type Part = number | Uint8Array | Version | Reply;

/** Limits on one response's memory while queued, and on its encoded size. */
const MAX_WEIGHT = 128 << 20;
const MAX_SIZE = 2 ** 31 - 1;
const MIN_WEIGHT_LIMIT = 1 << 20;
const HEAP_RATIO = 1 / 32;
const WEIGHT = { field: 32, part: 10, object: 96 } as const;
/** Default limits of one chunk of a response. A longer part is sent as its own chunk, without a copy. */
const CHUNK = { bytes: 16 << 10, rows: 16 } as const;

function varintSize(value: number): number {
  let size = 1;
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) size++;
  return size;
}

const sizeOf = (part: Exclude<Part, number>): number => (part instanceof Uint8Array ? part.length : part.size);

export class Reply {
  readonly parts: Part[] = [];
  /** Encoded bytes. */
  size = 0;
  /** The number of {@link Reply.versions}. */
  versionCount = 0;
  /** Estimated memory in bytes. */
  weight: number = WEIGHT.object;
  /** It exceeded a limit, ignores further parts, and cannot be sent. */
  isTooLarge = false;
  readonly #maxBytes: number;

  constructor(maxBytes = MAX_WEIGHT) {
    this.#maxBytes = maxBytes;
  }

  /**
   * A response whose memory limit scales with the heap. A range over all keys that the heap can index fits; with
   * `keysOnly`, if the keys are short.
   */
  static withHeapLimit({ heapLimitBytes }: { readonly heapLimitBytes: number }): Reply {
    return new Reply(Math.min(MAX_WEIGHT, Math.max(MIN_WEIGHT_LIMIT, HEAP_RATIO * heapLimitBytes)));
  }

  /** A nested message, limited to this one's remaining memory. */
  inner(): Reply {
    return new Reply(this.#maxBytes - this.weight);
  }

  /** Appends a non-negative varint field, unless it is 0. */
  number(field: number, value: number): this {
    if (value !== 0 && this.#reserve(varintSize(field * 8) + varintSize(value), 0)) this.parts.push(field * 8, value);
    return this;
  }

  /** Appends a length-delimited field. A nested reply may be shared, and must not change afterwards. */
  field(field: number, value: Uint8Array | Version | Reply): this {
    const size = sizeOf(value);
    if (this.#reserve(varintSize(field * 8) + varintSize(size) + size, weightOf(value), versionCountOf(value)))
      this.parts.push(field * 8 + 2, size, value);
    return this;
  }

  /** Appends a small nested message by copying its parts, which halves its memory. */
  inline(field: number, { size, parts, versionCount }: Reply): this {
    if (this.#reserve(varintSize(field * 8) + varintSize(size) + size, WEIGHT.part * parts.length, versionCount))
      this.parts.push(field * 8 + 2, size, ...parts);
    return this;
  }

  /** Appends encoded fields. */
  raw(fields: Uint8Array | Reply): this {
    if (this.#reserve(sizeOf(fields), weightOf(fields), versionCountOf(fields))) this.parts.push(fields);
    return this;
  }

  /** The versions whose values are read when it is sent. */
  versions(): Iterable<Version> {
    return this.versionCount === 0 ? [] : versionsIn(this.parts, 0);
  }

  #reserve(size: number, weight: number, versionCount = 0): boolean {
    this.isTooLarge ||= this.size + size > MAX_SIZE || this.weight + weight > this.#maxBytes;
    if (this.isTooLarge) return false;
    this.size += size;
    this.versionCount += versionCount;
    this.weight += WEIGHT.field + weight;
    return true;
  }
}

function* versionsIn(parts: readonly Part[], from: number): Iterable<Version> {
  for (let at = from, part; (part = parts[at]) !== undefined; at++) {
    if (part instanceof Reply) yield* part.versions();
    else if (typeof part !== "number" && !(part instanceof Uint8Array)) yield part;
  }
}

function versionCountOf(value: Uint8Array | Version | Reply): number {
  return value instanceof Reply ? value.versionCount : Number(!(value instanceof Uint8Array));
}

function weightOf(value: Uint8Array | Version | Reply): number {
  if (value instanceof Reply) return value.isTooLarge ? Infinity : value.weight;
  return value instanceof Uint8Array ? WEIGHT.object + value.length : 0;
}

/**
 * Encodes a reply as a gRPC message, one chunk at a time. Watch failover parses only the first chunk
 * (resume/responses.ts), which must therefore hold all fields before the events, or the whole of a response without
 * events.
 */
export class ReplyReader {
  readonly #read: (version: Version) => Uint8Array;
  /** The stack of nested replies, each with its next part. */
  readonly #path: { readonly parts: readonly Part[]; at: number }[];
  #left: number;
  #isBegun = false;
  /** The part that did not fit in the previous chunk. A version stays unread, since the client may never fetch it. */
  #held: Uint8Array | Version | undefined;

  constructor(reply: Reply, read: (version: Version) => Uint8Array) {
    this.#read = read;
    this.#path = [{ parts: reply.parts, at: 0 }];
    this.#left = GRPC_PREFIX_BYTES + reply.size;
  }

  get isDone(): boolean {
    return this.#left === 0;
  }

  *unreadVersions(): Iterable<Version> {
    if (this.#held !== undefined && !(this.#held instanceof Uint8Array)) yield this.#held;
    for (const { parts, at } of this.#path.toReversed()) yield* versionsIn(parts, at);
  }

  /** Reads at most `maxRows` versions, which must be positive while any are unread. Throws what `read` throws. */
  next(maxRows = Infinity, maxBytes: number = CHUNK.bytes): Uint8Array {
    const piece =
      this.#held !== undefined && sizeOf(this.#held) > CHUNK.bytes / 2
        ? this.#takeHeld()
        : this.#fill(maxRows, maxBytes);
    this.#left -= piece.length;
    return piece;
  }

  #takeHeld(): Uint8Array {
    const held = this.#held ?? EMPTY_BYTES;
    this.#held = undefined;
    return held instanceof Uint8Array ? held : this.#read(held);
  }

  /** Selects the parts first, so that each is copied once, into a buffer of the exact size. */
  #fill(maxRows: number, maxBytes: number): Uint8Array {
    const parts: Exclude<Part, Reply>[] = [];
    let size = this.#isBegun ? 0 : GRPC_PREFIX_BYTES;
    // The longest varint has 8 bytes.
    for (let rows = 0; size < this.#left && size + 8 <= maxBytes && rows < CHUNK.rows;) {
      const part = this.#held ?? this.#nextPart();
      this.#held = undefined;
      if (typeof part === "number") size += varintSize(part);
      else if (size + sizeOf(part) <= maxBytes && (part instanceof Uint8Array || rows++ < maxRows))
        size += sizeOf(part);
      else {
        this.#held = part;
        break;
      }
      parts.push(part);
    }
    return this.#encode(parts, Buffer.allocUnsafe(size));
  }

  #encode(parts: readonly Exclude<Part, Reply>[], piece: Buffer): Buffer {
    let end = this.#isBegun ? 0 : piece.writeUInt32BE(this.#left - GRPC_PREFIX_BYTES, piece.writeUInt8(0));
    this.#isBegun = true;
    for (const part of parts) {
      if (typeof part === "number") {
        let rest = part;
        for (; rest >= 128; rest = Math.floor(rest / 128)) piece[end++] = (rest % 128) + 128;
        piece[end++] = rest;
      } else {
        const bytes = part instanceof Uint8Array ? part : this.#read(part);
        piece.set(bytes, end);
        end += bytes.length;
      }
    }
    return piece;
  }

  #nextPart(): Exclude<Part, Reply> {
    for (let position = this.#path.at(-1); position !== undefined; position = this.#path.at(-1)) {
      const part = position.parts[position.at++];
      if (part === undefined) this.#path.pop();
      else if (part instanceof Reply) this.#path.push({ parts: part.parts, at: 0 });
      else return part;
    }
    throw new RangeError("a reply is shorter than its size");
  }
}

/** Encodes a reply eagerly, for one that is sent to many watchers. Throws what `read` throws. */
export function* readOnce(reply: Reply, read: (version: Version) => Uint8Array): Work<Reply> {
  if (reply.isTooLarge) return reply;
  const pieces: Uint8Array[] = [];
  for (const reader = new ReplyReader(reply, read); !reader.isDone; yield) pieces.push(reader.next());
  return new Reply().raw(unpooled(Buffer.concat(pieces).subarray(GRPC_PREFIX_BYTES)));
}
