/** PEM files (RFC 7468). */
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";

/** Unlike `decodeText` it accepts any bytes, because tools write names in any encoding between the blocks. */
export const decodePem = (bytes: Uint8Array): string => new TextDecoder(getBOMEncoding(bytes) ?? "utf-8").decode(bytes);
