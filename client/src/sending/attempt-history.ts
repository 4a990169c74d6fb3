/** Records an operation's failed attempts, and builds from them the error that the caller sees. */
import { RheaError, fromLatin1, quoteKey, type ErrorCode } from "@rhea/common";
import type { Operation } from "./operation.js";

const MAX_KINDS = 8;

/** Records one failed attempt. `storeId` 0: the route lookup. */
export function recordFailure(operation: Operation, storeId: number, what: string): void {
  const line = storeId === 0 ? `route lookup ${what}` : `store ${storeId} ${what}`;
  const history = (operation.history ??= new Map<string, number>());
  const count = history.get(line);
  if (count !== undefined || history.size < MAX_KINDS) history.set(line, (count ?? 0) + 1);
}

/**
 * Makes the error of a call that ends without a response: what, on which key, how often and where it was tried, the
 * last error, and whether a write may have happened. Call it before the operation is settled, because the state `sent`
 * may be the only sign of that.
 */
export function describeFailure(operation: Operation, code: ErrorCode, why: string): RheaError {
  const { lastError, attempts } = operation;
  const maybeApplied = operation.maybeApplied || (operation.isWrite && operation.state === "sent");
  // A range is routed by its greatest possible key, which is padded to the maximum length.
  const key = operation.routeKey.replace(/\xff{64,}$/, "");
  const parts = [`${operation.name} ${quoteKey(fromLatin1(key))}: ${why}, ${attempts} attempts`];
  if (operation.history !== undefined) {
    const tried = [...operation.history].map(([line, count]) => (count === 1 ? line : `${line} x${count}`));
    parts.push(` (${tried.join(", ")})`);
  }
  if (lastError !== undefined) parts.push(`; last error: ${lastError.code}: ${lastError.message}`);
  if (operation.isWrite) {
    parts.push(maybeApplied ? "; the write may have been applied: read it back" : "; the write was not applied");
  }
  return new RheaError(code, parts.join(""), {
    details: {
      ...(operation.route === undefined ? {} : { regionId: operation.route.regionId }),
      ...(operation.isWrite ? { maybeApplied } : {}),
    },
    cause: lastError,
  });
}

/** Sets `details.maybeApplied` on a write's final error, taking earlier attempts into account. */
export function withMaybeApplied(error: RheaError, operation: Operation): RheaError {
  const { maybeApplied: reported } = error.details;
  const maybeApplied = operation.maybeApplied || reported === true;
  if (!operation.isWrite || reported === maybeApplied) return error;
  const message = maybeApplied ? `${error.message}; an earlier attempt may have been applied` : error.message;
  return new RheaError(error.code, message, { details: { ...error.details, maybeApplied }, cause: error });
}
