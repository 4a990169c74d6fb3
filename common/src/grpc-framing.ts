/** gRPC's length-prefixed messages, for code that speaks gRPC without grpc-js. */

/** A compression flag and a 32-bit length. */
export const GRPC_PREFIX_BYTES = 5;

export function withGrpcPrefix(message: Uint8Array): Buffer {
  const framed = Buffer.alloc(GRPC_PREFIX_BYTES + message.length);
  framed.writeUInt32BE(message.length, 1);
  framed.set(message, GRPC_PREFIX_BYTES);
  return framed;
}

/**
 * Reassembles messages from arbitrary pieces of a stream. It neither limits their length nor reads the compression
 * flag. A message may share memory with its piece, so the caller must not reuse a piece that it has pushed.
 */
export class MessageAssembler {
  /** Invariant: no piece is empty, so the first five contain the prefix. `#bytes` is their total length. */
  #pieces: Uint8Array[] = [];
  #bytes = 0;

  get bufferedBytes(): number {
    return this.#bytes;
  }

  /** The length of the next message, or 0 until its prefix has arrived. */
  get nextLength(): number {
    if (this.#bytes < GRPC_PREFIX_BYTES) return 0;
    return Buffer.concat(this.#pieces.slice(0, GRPC_PREFIX_BYTES), GRPC_PREFIX_BYTES).readUInt32BE(1);
  }

  push(piece: Uint8Array): void {
    if (piece.length > 0) this.#pieces.push(piece);
    this.#bytes += piece.length;
  }

  /** Removes and returns the next message, if it is complete. */
  shift(): Uint8Array | undefined {
    const end = GRPC_PREFIX_BYTES + this.nextLength;
    const [first] = this.#pieces;
    if (first === undefined || this.#bytes < end) return undefined;
    const all = this.#pieces.length === 1 ? first : Buffer.concat(this.#pieces);
    this.#bytes -= end;
    this.#pieces = this.#bytes === 0 ? [] : [all.subarray(end)];
    return all.subarray(GRPC_PREFIX_BYTES, end);
  }
}
