/** The payload of a raft entry: a format version byte, then an EntryPayload. */
import { RheaError, asBuffer } from "@rhea/common";
import { EntryPayload, FEATURE_LEVEL, toBytes, type EntryPayloadInit } from "@rhea/proto";

/** The first release wrote version 1, and checks only this byte. The payloads are the same. */
const FIRST_VERSION = 1;
const LEVELLED_VERSION = 2;

type WithTimestamp<Payload> = Omit<Payload, "stamp"> & { readonly timestamp: number };

/** Encodes one entry. Every replica applies it under its `featureLevel`. */
export function encodeEntry({ timestamp, ...rest }: WithTimestamp<EntryPayloadInit>): Buffer {
  return asBuffer(toBytes(EntryPayload, { stamp: timestamp, ...rest }, LEVELLED_VERSION));
}

/**
 * Decodes; throws VERSION_UNSUPPORTED, which takes the peer to `error`, on a version or feature level that this build
 * does not know.
 */
export function decodeEntry(entry: Uint8Array, index: number): WithTimestamp<EntryPayload> {
  if (entry[0] !== FIRST_VERSION && entry[0] !== LEVELLED_VERSION) {
    throw new RheaError(
      "VERSION_UNSUPPORTED",
      `entry ${index}: format version ${entry[0] ?? 0} is not supported; upgrade this store`,
    );
  }
  const { stamp, ...payload } = EntryPayload.decode(entry.subarray(1));
  if (payload.featureLevel <= FEATURE_LEVEL) return { ...payload, timestamp: stamp };
  throw new RheaError(
    "VERSION_UNSUPPORTED",
    `entry ${index}: it needs feature level ${payload.featureLevel}, this build speaks ${FEATURE_LEVEL}; upgrade this store`,
  );
}
