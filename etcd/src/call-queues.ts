/** Which of its keyspace's lanes a call runs in. */
import type { LaneName } from "@rhea/common/admission";
import { KEEP_ALIVE_PATH } from "./call.js";
import type { ReplicaCall } from "./replica-call.js";

/** Larger requests have their own lane, so that hundreds of them delay no small one. */
const SMALL_REQUEST_BYTES = 1 << 10;

/** Where a new call waits to start. Administrators must be able to manage an overloaded keyspace. */
export function firstLane(call: Pick<ReplicaCall, "path" | "caller">, requestBytes: number): LaneName {
  if (requestBytes > SMALL_REQUEST_BYTES) return "large";
  return call.path === KEEP_ALIVE_PATH || call.caller === null ? laterLane(call) : "calls";
}

/** Where it continues. */
export function laterLane({ path }: Pick<ReplicaCall, "path">): LaneName {
  return path === KEEP_ALIVE_PATH ? "leases" : "started";
}
