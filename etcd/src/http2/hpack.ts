/**
 * The HPACK decoder (RFC 7541). Each connection's Receiver has one. It must decode every header block in order, even
 * that of a refused stream, because its dynamic table mirrors the client's.
 */
import { EMPTY_BYTES } from "@rhea/common";
import { decodeHuffman } from "./huffman.js";
import { PER_CALL } from "./limits.js";
import { ERROR_CODE, ConnectionError } from "./protocol.js";

/** A header, in Latin-1. One that is sent by its index is the same object each time. */
export interface Field {
  readonly name: string;
  readonly value: string;
  /** Caches how request-head.ts classified it. */
  kind: string | undefined;
}

const MAX_TABLE_BYTES = 4_096;
const STATIC_TABLE = `:authority|:method=GET|:method=POST|:path=/|:path=/index.html|:scheme=http|:scheme=https
:status=200|:status=204|:status=206|:status=304|:status=400|:status=404|:status=500|accept-charset
accept-encoding=gzip, deflate|accept-language|accept-ranges|accept|access-control-allow-origin|age|allow|authorization
cache-control|content-disposition|content-encoding|content-language|content-length|content-location|content-range
content-type|cookie|date|etag|expect|expires|from|host|if-match|if-modified-since|if-none-match|if-range
if-unmodified-since|last-modified|link|location|max-forwards|proxy-authenticate|proxy-authorization|range|referer
refresh|retry-after|server|set-cookie|strict-transport-security|transfer-encoding|user-agent|vary|via|www-authenticate`
  .split(/[|\n]/)
  .map((entry): Field => {
    const [name = "", value = ""] = entry.split("=");
    return { name, value, kind: undefined };
  });

const sizeOf = ({ name, value }: Field): number => name.length + value.length + 32;
const damaged = (what: string): ConnectionError => new ConnectionError(ERROR_CODE.compression, `headers with ${what}`);

export class HeaderDecoder {
  /** The newest first. */
  readonly #table: Field[] = [];
  #tableBytes = 0;
  #maxTableBytes = MAX_TABLE_BYTES;
  #bytes = EMPTY_BYTES;
  #at = 0;
  #end = 0;

  /** Decodes a whole block. Throws a ConnectionError, after which the decoder is of no use. */
  decode(bytes: Buffer, start: number, end: number): Field[] {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
    const fields: Field[] = [];
    let listBytes = 0;
    while (this.#at < end) {
      const first = bytes[this.#at] ?? 0;
      if (first >> 5 === 1) {
        if (fields.length > 0) throw damaged("a table size in their middle");
        this.#resize(this.#integer(0x1f));
        continue;
      }
      const field = first >= 0x80 ? this.#entry(this.#integer(0x7f)) : this.#literal(first >= 0x40);
      listBytes += sizeOf(field);
      if (listBytes > PER_CALL.headerBytes)
        throw new ConnectionError(ERROR_CODE.enhanceYourCalm, `headers of over ${PER_CALL.headerBytes} bytes`);
      fields.push(field);
    }
    this.#bytes = EMPTY_BYTES;
    return fields;
  }

  #entry(index: number): Field {
    const field = index > STATIC_TABLE.length ? this.#table[index - STATIC_TABLE.length - 1] : STATIC_TABLE[index - 1];
    if (field === undefined) throw damaged(`the unknown index ${index}`);
    return field;
  }

  #literal(isIndexed: boolean): Field {
    const index = this.#integer(isIndexed ? 0x3f : 0x0f);
    const name = index === 0 ? this.#text() : this.#entry(index).name;
    const field = { name, value: this.#text(), kind: undefined };
    if (isIndexed) {
      this.#table.unshift(field);
      this.#tableBytes += sizeOf(field);
      this.#resize(this.#maxTableBytes);
    }
    return field;
  }

  #resize(maxBytes: number): void {
    if (maxBytes > MAX_TABLE_BYTES) throw damaged(`a table of ${maxBytes} bytes`);
    this.#maxTableBytes = maxBytes;
    while (this.#tableBytes > maxBytes) {
      const oldest = this.#table.pop();
      this.#tableBytes = oldest === undefined ? 0 : this.#tableBytes - sizeOf(oldest);
    }
  }

  #text(): string {
    const isCoded = (this.#bytes[this.#at] ?? 0) >= 0x80;
    const length = this.#integer(0x7f);
    const start = this.#at;
    this.#at += length;
    if (this.#at > this.#end) throw damaged("a text that ends early");
    return isCoded ? decodeHuffman(this.#bytes, start, this.#at) : this.#bytes.toString("latin1", start, this.#at);
  }

  #integer(mask: number): number {
    let value = this.#byte() & mask;
    if (value < mask) return value;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.#byte();
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw damaged("a number that is too long");
  }

  #byte(): number {
    if (this.#at >= this.#end) throw damaged("a number that ends early");
    return this.#bytes[this.#at++] ?? 0;
  }
}
