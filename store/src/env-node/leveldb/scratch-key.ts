import { fromLatin1 } from "@rhea/common";

/** One buffer for each length of a short key. */
const SCRATCH_KEYS = Array.from({ length: 64 }, (_, length) => Buffer.allocUnsafeSlow(length));

/** Encodes a key into a buffer that the next call may overwrite. Only for LevelDB calls that do not keep the buffer. */
export function scratchKey(key: string): Buffer {
  const bytes = SCRATCH_KEYS[key.length];
  if (bytes === undefined) return fromLatin1(key);
  for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i);
  return bytes;
}
