/** PEM files (RFC 7468). */
import { decoderFor } from "./input/text.js";

/** Unlike `decodeText` it accepts any bytes, because tools write names in any encoding between the blocks. */
export const decodePem = (bytes: Uint8Array): string => decoderFor(bytes, false).decode(bytes);

export const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/** The complete certificates, each without its last line end. */
export const pemCertificates = (text: string): string[] => text.match(PEM_CERTIFICATE) ?? [];

/** Counts the blocks of any kind, also truncated ones. */
export const countPemBlocks = (text: string): number => text.split("-----BEGIN ").length - 1;
