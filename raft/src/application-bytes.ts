/**
 * Keeps the application's buffers apart from the log's. The log caches an entry's bytes and sends them to followers
 * long after the entry was proposed or applied, so a change to them would give members different entries.
 */
import { RheaError } from "@rhea/common";
import { types } from "node:util";

/** @throws RheaError INVALID_ARGUMENT unless `data` is a Uint8Array, of any realm. */
export function requireBytes(data: unknown, what: string): void {
  if (types.isUint8Array(data)) return;
  const type = Object.prototype.toString.call(data).slice("[object ".length, -1);
  throw new RheaError("INVALID_ARGUMENT", `${what} must be a Buffer or Uint8Array, not ${type}: use Buffer.from`);
}

/** A copy outside Node's buffer pool, so that its `buffer` too is the same on every member. */
export function unpooledCopy(data: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(data.length);
  copy.set(data);
  return copy;
}
