/** The payload of a raft entry: a format version byte, then an EntryPayload. */
import { RheaError, asBuffer } from "@rhea/common";
import { BASE_LEVEL, EntryPayload, FEATURE_LEVEL, toBytes, type EntryPayloadInit } from "@rhea/proto";

/** Entries above feature level 1 get their own format version, because level-1 builds check only this byte. */
const FIRST_VERSION = 1;
const LEVELLED_VERSION = 2;

type WithTimestamp<Payload> = Omit<Payload, "stamp"> & { readonly timestamp: number };

/** Encodes one entry. Every replica applies it under its `featureLevel`. */
export function encodeEntry({ timestamp, ...rest }: WithTimestamp<EntryPayloadInit>): Buffer {
  const payload = { stamp: timestamp, ...rest };
  const version = (payload.featureLevel ?? BASE_LEVEL) > BASE_LEVEL ? LEVELLED_VERSION : FIRST_VERSION;
  return asBuffer(toBytes(EntryPayload, payload, version));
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
