/**
 * The reader and writer of the generated codecs: those of protobufjs, with numbers for 64 bits and fast paths for the
 * commonest fields.
 */
import protobuf from "protobufjs/minimal.js";

// gRPC installs the `long` package, which would make protobufjs decode 64-bit integers as Long objects.
(protobuf.util as { Long: unknown }).Long = null;
protobuf.configure();

export const NO_BYTES: Buffer = Buffer.alloc(0);

/**
 * Node's internal FastBuffer, which `subarray` constructs. Used directly to skip argument checks for every decoded key
 * and value. This is undocumented, so wire.test.ts checks it; it is not in rpc/src/internals because this package
 * imports no other.
 */
const View = (Buffer as unknown as Record<symbol, unknown>)[Symbol.species] as new (
  memory: ArrayBufferLike,
  offset: number,
  length: number,
) => Buffer;

/** The range of a seven-byte varint, the longest that always fits a JavaScript number exactly. */
const SHORT_VARINT = 2 ** 49;

export class Reader extends protobuf.BufferReader {
  readonly #memory: ArrayBufferLike;
  readonly #offset: number;
  #depth = 0;

  constructor(bytes: Uint8Array) {
    super(Buffer.isBuffer(bytes) ? bytes : new View(bytes.buffer, bytes.byteOffset, bytes.length));
    this.#memory = bytes.buffer;
    this.#offset = bytes.byteOffset;
  }

  /** Enters a length-delimited field, and limits reads to it. Pass the result to {@link Reader.leave}. */
  enter(): number {
    const { len } = this;
    this.len = this.#endOfField();
    this.#depth++;
    return len;
  }

  leave(len: number): void {
    this.len = len;
    this.#depth--;
  }

  /**
   * Skips an unknown field. Nested groups count towards the recursion limit from the current depth. That must not
   * change, because all versions must refuse the same commands.
   */
  skipField(tag: number): void {
    this.skipType(tag & 7, this.#depth, tag >>> 3);
  }

  /** A view, not a copy. */
  override bytes(): Buffer {
    const end = this.#endOfField();
    const { pos } = this;
    this.pos = end;
    return new View(this.#memory, this.#offset + pos, end - pos);
  }

  /** Returns a number, inexact from 2^53 on. The base class declares a Long, and only `never` fits both. */
  override uint64(): never {
    const { buf, len } = this;
    for (let at = this.pos, value = 0, unit = 1; at < len && unit < SHORT_VARINT; unit *= 128) {
      const byte = buf[at++] ?? 0;
      value += (byte & 127) * unit;
      if (byte >= 128) continue;
      this.pos = at;
      return value as never;
    }
    return super.uint64() as never;
  }

  /** A signed number, exact. */
  bigInt64(): bigint {
    let value = 0n;
    for (let shift = 0n; shift < 70n && this.pos < this.len; shift += 7n) {
      const byte = this.buf[this.pos++] ?? 0;
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return BigInt.asIntN(64, value);
    }
    throw new RangeError(`invalid varint before ${this.pos}`);
  }

  /** Reads one entry of a map of strings. */
  pairInto(map: Record<string, string>): void {
    const end = this.enter();
    let [key, value] = ["", ""];
    while (this.pos < this.len) {
      const tag = this.tag();
      if (tag === 10) key = this.stringVerify();
      else if (tag === 18) value = this.stringVerify();
      else this.skipField(tag);
    }
    this.leave(end);
    // A plain assignment would not create the key "__proto__".
    Object.defineProperty(map, key, { value, enumerable: true, writable: true, configurable: true });
  }

  #endOfField(): number {
    const length = this.size();
    if (this.pos + length <= this.len) return this.pos + length;
    throw new RangeError(`index out of range: ${this.pos} + ${length} > ${this.len}`);
  }
}

/** The codecs take bytes, or a reader that has its own rules. */
export function readerOf(source: Uint8Array | Reader): Reader {
  return source instanceof Reader ? source : new Reader(source);
}

export class Writer extends protobuf.BufferWriter {
  override uint64(value: number): protobuf.Writer {
    return value >>> 0 === value ? this.uint32(value) : super.uint64(value);
  }

  override int64(value: number): protobuf.Writer {
    return this.uint64(value);
  }

  bigInt64(value: bigint): protobuf.Writer {
    const [low, high] = [Number(BigInt.asUintN(32, value)), Number(BigInt.asUintN(32, value >> 32n))];
    return super.uint64({ low, high, unsigned: true });
  }
}
