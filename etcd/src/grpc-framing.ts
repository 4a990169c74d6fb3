/** gRPC's length-prefixed messages, for code in a store that acts as a client of a keyspace. */
import { PREFIX_BYTES } from "./call.js";

export function withPrefix(message: Uint8Array): Buffer {
  const framed = Buffer.alloc(PREFIX_BYTES + message.length);
  framed.writeUInt32BE(message.length, 1);
  framed.set(message, PREFIX_BYTES);
  return framed;
}

/** Reassembles messages from the arbitrary pieces that `Call.write` receives. */
export class MessageAssembler {
  #pieces: Uint8Array[] = [];
  #bytes = 0;

  get bufferedBytes(): number {
    return this.#bytes;
  }

  /** The length of the next message, or 0 until its prefix has arrived. */
  get nextLength(): number {
    if (this.#bytes < PREFIX_BYTES) return 0;
    return Buffer.concat(this.#pieces.slice(0, PREFIX_BYTES), PREFIX_BYTES).readUInt32BE(1);
  }

  push(piece: Uint8Array): void {
    if (piece.length > 0) this.#pieces.push(piece);
    this.#bytes += piece.length;
  }

  /** Removes and returns the next message, if it is complete. */
  shift(): Uint8Array | undefined {
    const end = PREFIX_BYTES + this.nextLength;
    const [first] = this.#pieces;
    if (first === undefined || this.#bytes < end) return undefined;
    const all = this.#pieces.length === 1 ? first : Buffer.concat(this.#pieces);
    this.#bytes -= end;
    this.#pieces = this.#bytes === 0 ? [] : [all.subarray(end)];
    return all.subarray(PREFIX_BYTES, end);
  }
}
