/**
 * Support for clusters that are not fully upgraded. An older store answers a user's request of an unknown kind with
 * PERMISSION_DENIED, whatever the user's grants are. Only the feature level tells that from a real denial.
 */
import { RheaError, fromLatin1 } from "@rhea/common";
import { ReadKind, needsLevel, type ReadInit } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import type { ReadCall } from "../snapshots/read-call.js";
import { readResult, send, type CallContext, type Request } from "./call-context.js";

/** A read whose result has the cluster's feature level. The user needs a read grant for `routeKey` (Latin-1). */
export function featureLevelProbe(routeKey: string): { readonly routeKey: string; readonly read: ReadInit } {
  return { routeKey, read: { kind: ReadKind.READ_CONTAINS_KEY, key: fromLatin1(routeKey), withFeatureLevel: true } };
}

/** The highest feature level that each client has seen. A level never falls. */
const knownLevels = new WeakMap<CallContext, number>();

/** Whether the cluster is at `level` or above. Unless that is known, it asks the region of `routeKey` (Latin-1). */
export async function hasLevel(call: ReadCall, level: number, routeKey: string): Promise<boolean> {
  const known = (): number => knownLevels.get(call.ctx) ?? 0;
  if (known() >= level) return true;
  const { result } = await call.send(featureLevelProbe(routeKey));
  knownLevels.set(call.ctx, Math.max(known(), result.featureLevel));
  return known() >= level;
}

/** Sends a request of a kind that came with feature level `level`. Below it, a denial becomes VERSION_UNSUPPORTED. */
export async function sendAtLevel<T>(
  ctx: CallContext,
  level: number,
  request: Request<T>,
  options: CallOptions | undefined,
): Promise<T> {
  try {
    return await send(ctx, request, options);
  } catch (cause) {
    if (level === 0 || RheaError.from(cause).code !== "PERMISSION_DENIED") throw cause;
    const { name, routeKey } = request;
    const read = { name, ...featureLevelProbe(routeKey || "\0"), decode: readResult };
    const probe = await send(ctx, read, options).catch(() => undefined);
    if (probe === undefined || probe.featureLevel >= level) throw cause;
    throw new RheaError("VERSION_UNSUPPORTED", needsLevel(name, level), { cause });
  }
}
