/** Locks. The caller holds the lease by its handle and renews it, so a lock outlives the gateway that granted it. */
import { RheaError, type AcquireOptions, type Lock, type LockOwner } from "@rhea/client";
import { LOCK_LIMITS } from "@rhea/proto";
import { Type } from "@sinclair/typebox";
import { shuttingDown } from "../http/exchange.js";
import { Problem } from "../http/problem.js";
import { defineRoute, type Call } from "../http/route.js";
import { KEY_QUERY, bytesFields, bytesToJson, queryBytes, text } from "./fields.js";

const ON_LOCK = { path: "/v1/locks/{key}", keys: ({ key }: Call) => [key] };

const LEASE = Type.Integer({
  minimum: LOCK_LIMITS.minLeaseMs,
  maximum: LOCK_LIMITS.maxLeaseMs,
  description: "The lock is freed after this many ms, unless it is renewed.",
});
const HANDLE = Type.String({ description: "Identifies the grant when renewing or releasing it." });
const TOKEN = Type.Integer({ format: "int64", description: "Higher than that of every earlier holder." });
const VALID = Type.Integer({
  description: "Rely on the lock for this many ms, counted from when you sent the request.",
});
export const OWNER = Type.Object({
  fencingToken: TOKEN,
  remainingMs: Type.Integer({ description: "What is left of the lease." }),
  ...bytesFields("context", "As the holder gave it."),
});

export function ownerToJson({ fencingToken, remainingMs, context }: LockOwner): object {
  return { fencingToken, remainingMs, ...bytesToJson("context", context) };
}

/** The first attempt has the client's whole timeout, however short `waitMs` is. */
async function acquire(lock: Lock, waitMs: number, options: AcquireOptions): Promise<void> {
  if (await lock.tryLock({ context: options.context })) return;
  const first = lock.owner;
  try {
    if (waitMs > 0 && (await lock.tryLock({ ...options, timeoutMs: waitMs }))) return;
  } catch (error) {
    // The client releases a grant that arrives after it has given up.
    if (options.signal?.aborted === true) throw shuttingDown();
    if (RheaError.from(error).code !== "DEADLINE_EXCEEDED") throw error;
  }
  const token = (lock.owner ?? first)?.fencingToken ?? 0;
  throw new Problem("LOCK_HELD", `the lock is held with fencing token ${token}: try later, or raise waitMs`);
}

export const LOCK_ROUTES = [
  defineRoute({
    ...ON_LOCK,
    operation: "lock",
    method: "POST",
    isWrite: true,
    summary: "Acquire a lock",
    retry: "Safe, but a grant whose response was lost keeps the lock until its lease ends.",
    query: {
      leaseMs: LEASE,
      waitMs: Type.Optional(
        Type.Integer({ minimum: 0, maximum: 60_000, description: "How long to wait for a held lock; default 0." }),
      ),
      context: text(`Shown to those who read the lock; up to ${LOCK_LIMITS.contextBytes} bytes.`),
      ...KEY_QUERY,
    },
    responses: {
      200: {
        description: "You hold the lock.",
        body: Type.Object({ handle: HANDLE, fencingToken: TOKEN, validMs: VALID }),
      },
      409: { description: "Another caller holds it." },
    },
    async handle({ kv, key, query: { leaseMs, waitMs = 0, context } }, exchange) {
      const [startMs, lock] = [performance.now(), kv.lock(key, { leaseMs })];
      // Without a wait, a stopping gateway finishes the request like any other.
      await acquire(lock, waitMs, { context: queryBytes(context), signal: waitMs > 0 ? exchange.signal() : undefined });
      // The caller counts `validMs` from when it sent the request, so the time spent here is added, rounded down.
      const waitedMs = Math.floor(performance.now() - startMs);
      const { handle, fencingToken, remainingMs } = lock.detach();
      return { handle, fencingToken, validMs: waitedMs + remainingMs };
    },
  }),
  defineRoute({
    ...ON_LOCK,
    // With this name and no written keys, the audit log records a renewal only if it is denied (http/audit.ts).
    operation: "renewLock",
    writtenKeys: () => [],
    method: "PUT",
    isWrite: true,
    summary: "Renew a lock",
    retry: "Safe.",
    query: { handle: HANDLE, leaseMs: LEASE, ...KEY_QUERY },
    responses: {
      200: { description: "You still hold the lock.", body: Type.Object({ validMs: VALID }) },
      409: { description: "The grant has expired or was released." },
    },
    handle: async ({ kv, key, query: { handle, leaseMs } }) => ({
      validMs: await kv.renewLock(key, handle, { leaseMs }),
    }),
  }),
  defineRoute({
    ...ON_LOCK,
    operation: "unlock",
    method: "DELETE",
    isWrite: true,
    summary: "Release a lock",
    retry: "Safe, but a 409 may be due to the first attempt.",
    query: { handle: HANDLE, ...KEY_QUERY },
    responses: {
      204: { description: "The lock is free." },
      409: { description: "The grant had already expired or been released." },
    },
    async handle({ kv, key, query }, { reply }) {
      if (!(await kv.releaseLock(key, query.handle)))
        throw new Problem("LOCK_LOST", "this handle does not hold the lock: it has expired or was released");
      reply.code(204);
    },
  }),
  defineRoute({
    ...ON_LOCK,
    operation: "readOwner",
    method: "GET",
    isWrite: false,
    summary: "Read a lock",
    retry: "Safe.",
    query: KEY_QUERY,
    responses: { 200: { description: "The lock is held.", body: OWNER }, 404: { description: "The lock is free." } },
    async handle({ kv, key }) {
      const owner = await kv.lock(key, { leaseMs: LOCK_LIMITS.minLeaseMs }).readOwner();
      if (owner === undefined) throw new Problem("NOT_FOUND", "nobody holds the lock");
      return ownerToJson(owner);
    },
  }),
];
