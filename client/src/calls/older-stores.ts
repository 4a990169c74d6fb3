/** An older store denies a user every kind of request that it does not know, whatever the user's grants are. */
import { RheaError, fromLatin1 } from "@rhea/common";
import { ReadKind, needsLevel, type KvResult } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import { Operation, type OperationInit } from "../sending/operation.js";
import { readResult, submit, type CallContext } from "./call-context.js";

type Request<T> = Omit<OperationInit, "resolve" | "reject" | "decode"> & {
  readonly decode: (result: KvResult, operation: Operation) => T;
};

function send<T>(ctx: CallContext, request: Request<T>, options: CallOptions | undefined): Promise<T> {
  return new Promise((resolve, reject) => submit(ctx, new Operation({ ...request, resolve, reject }), options));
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
    const [{ name }, routeKey] = [request, request.routeKey || "\0"];
    const read = { kind: ReadKind.READ_CONTAINS_KEY, key: fromLatin1(routeKey), withFeatureLevel: true };
    const probe = await send(ctx, { name, routeKey, read, decode: readResult }, options).catch(() => undefined);
    if (probe === undefined || probe.featureLevel >= level) throw cause;
    throw new RheaError("VERSION_UNSUPPORTED", needsLevel(name, level), { cause });
  }
}
