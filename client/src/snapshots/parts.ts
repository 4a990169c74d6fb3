/**
 * The part of a read that one region has answered, and the second round that validates it. A part's stamp identifies
 * the state that was read: the region's revision, and the earliest expiry among the values. Validation must begin only
 * after all parts have been read. If none has changed, all held at the moment between the two rounds.
 */
import { RheaError, firstWhere, fromLatin1 } from "@rhea/common";
import { ReadKind, SnapshotStep, type ReadInit, type ReadStamp } from "@rhea/proto";
import type { Range } from "../keys.js";
import type { Route } from "../routing/route.js";
import { classifyReadError } from "../sending/retry-policy.js";
import type { ReadCall, Response } from "./read-call.js";

/** Keys in one region: a list, or else the whole range. */
export interface Part extends Range {
  readonly keys: readonly Buffer[] | undefined;
  /** A placeholder with region id 0 if the part was decoded from a cursor. It then serves only to address the pin. */
  readonly route: Route;
  readonly stamp: ReadStamp;
  readonly leaderStoreId: number;
}

/** Undefined if the read asked for no stamp. */
export function partOf({ result, route }: Response, { start, end }: Range, keys?: readonly Buffer[]): Part | undefined {
  const [stamp] = result.stamps;
  return stamp && { start, end, keys, route, stamp, leaderStoreId: result.leaderStoreId || stamp.storeId };
}

export function areStamped(parts: readonly (Part | undefined)[]): parts is readonly Part[] {
  return !parts.includes(undefined);
}

/** Sends a read to the store that stamped a part. */
export function sendTo(call: ReadCall, { start, route, stamp }: Part, read: ReadInit): Promise<Response> {
  return call.send({ routeKey: start, target: { storeId: stamp.storeId, route }, read });
}

/** Ignores an error that another attempt may not get, and throws any other. */
export function ignoreTransient(thrown: unknown): undefined {
  const error = RheaError.from(thrown);
  if (classifyReadError(error.code) === "final") throw error;
  return undefined;
}

/** Whether every part still matches its stamp. If so, all the stamped states existed together when this call began. */
export async function areUnchanged(call: ReadCall, parts: readonly Part[]): Promise<boolean> {
  const validate = (part: Part): Promise<Response> => {
    const { keys, stamp, start, end } = part;
    const snapshot = { step: SnapshotStep.SNAPSHOT_VALIDATE, stamp };
    return sendTo(
      call,
      part,
      keys === undefined
        ? { kind: ReadKind.READ_SCAN, key: fromLatin1(start), endKey: fromLatin1(end), snapshot }
        : { kind: ReadKind.READ_MULTI_GET, keys, snapshot },
    );
  };
  const responses = await Promise.all(parts.map(validate)).catch(ignoreTransient);
  return responses?.every(({ result }) => result.exists) ?? false;
}

/** Whether parts that were read at different moments together form the state of a single instant. */
export async function areOneInstant(call: ReadCall, parts: readonly Part[]): Promise<boolean> {
  return parts.length <= 1 || areUnchanged(call, parts);
}

/** The part of a read that asked for a stamp. Throws VERSION_UNSUPPORTED rather than give up the single instant. */
export function required({ name }: ReadCall, part: Part | undefined): Part {
  if (part !== undefined) return part;
  throw new RheaError(
    "VERSION_UNSUPPORTED",
    `${name}: a store cannot read at one instant: finish the cluster's upgrade`,
  );
}

/** The last of `parts`, which are in key order, that starts at or before the key. */
export function partAt(parts: readonly Part[], key: string): Part {
  const after = firstWhere(parts, ({ start }) => start > key);
  const part = parts[Math.max(0, after - 1)];
  if (part === undefined) throw new RheaError("INTERNAL", "a snapshot has no parts");
  return part;
}
