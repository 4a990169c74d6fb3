/** Chooses the admission queue in which a call runs. Each keyspace has one queue per class of work. */
import type { QueueName } from "@rhea/common/admission";
import { KEEP_ALIVE_PATH } from "./call.js";
import type { ReplicaCall } from "./replica-call.js";

/** Larger requests have their own queue, so that hundreds of them delay no small request. */
const SMALL_REQUEST_BYTES = 1 << 10;

/**
 * Where a new call waits to start. Small lease renewals and management calls (a null `caller`) skip the queue of new
 * calls, so that an overloaded keyspace keeps its leases and can still be managed.
 */
export function firstQueue(call: Pick<ReplicaCall, "path" | "caller">, requestBytes: number): QueueName {
  if (requestBytes > SMALL_REQUEST_BYTES) return "large";
  return call.path === KEEP_ALIVE_PATH || call.caller === null ? laterQueue(call) : "calls";
}

/** The queue in which a call continues once it has started. */
export function laterQueue({ path }: Pick<ReplicaCall, "path">): QueueName {
  return path === KEEP_ALIVE_PATH ? "leases" : "started";
}
