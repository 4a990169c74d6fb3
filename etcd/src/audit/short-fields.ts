import { GRPC_PREFIX_BYTES } from "@rhea/common";

const MAX_FIELD_BYTES = 512;
const LENGTH_DELIMITED = 2;

/**
 * Reduces each gRPC response in the pieces that `Call.write` receives to its short top-level fields, and a repeated
 * field to one element. A response can have gigabytes, and its header comes last. etcd has no fixed-width fields.
 */
export class ShortFields {
  readonly #onMessage: (message: Uint8Array) => void;
  /** Encoded fields by tag. */
  readonly #kept = new Map<number, readonly number[]>();
  #state: "prefix" | "tag" | "varint" | "length" | "copy" | "skip" = "prefix";
  /** The bytes of the current prefix or field. */
  #bytes: number[] = [];
  #tag = 0;
  #varint = 0;
  #scale = 1;
  #leftInField = 0;
  #leftInMessage = 0;

  constructor(onMessage: (message: Uint8Array) => void) {
    this.#onMessage = onMessage;
  }

  push(piece: Uint8Array): void {
    for (let at = 0; at < piece.length;) {
      const count = this.#state === "skip" ? Math.min(this.#leftInField, piece.length - at) : 1;
      this.#leftInMessage -= count;
      this.#leftInField -= count;
      if (this.#state !== "skip") this.#take(piece[at] ?? 0);
      if ((this.#state === "copy" || this.#state === "skip") && this.#leftInField === 0) this.#endField();
      at += count;
    }
  }

  #take(byte: number): void {
    this.#bytes.push(byte);
    if (this.#state === "copy") return;
    if (this.#state === "prefix") {
      if (this.#bytes.length < GRPC_PREFIX_BYTES) return;
      this.#leftInMessage = Buffer.from(this.#bytes).readUInt32BE(1);
      this.#endField();
      return;
    }
    this.#varint += (byte & 127) * this.#scale;
    this.#scale *= 128;
    if (byte >= 128) return;
    this.#onVarint(this.#varint);
    this.#varint = 0;
    this.#scale = 1;
  }

  #onVarint(value: number): void {
    if (this.#state === "tag") {
      this.#tag = value;
      this.#state = value % 8 === LENGTH_DELIMITED ? "length" : "varint";
    } else if (this.#state === "length") {
      this.#leftInField = value;
      this.#state = value > MAX_FIELD_BYTES || this.#kept.has(this.#tag) ? "skip" : "copy";
    } else this.#endField();
  }

  #endField(): void {
    if (this.#state === "copy" || this.#state === "varint") this.#kept.set(this.#tag, this.#bytes);
    this.#bytes = [];
    this.#state = this.#leftInMessage > 0 ? "tag" : "prefix";
    if (this.#leftInMessage > 0) return;
    const message = Buffer.concat(Array.from(this.#kept.values(), (bytes) => Buffer.from(bytes)));
    this.#kept.clear();
    this.#onMessage(message);
  }
}
