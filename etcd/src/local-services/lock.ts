/** The handlers of etcd's `v3lockpb.Lock` service. */
import { EMPTY_BYTES } from "@rhea/common";
import { HeaderResponse, LockRequest, LockResponse, UnlockRequest } from "@rhea/proto/etcd";
import { decode } from "../status.js";
import type { ServiceCall } from "./service-call.js";
import { acquire } from "./wait-queue.js";

export async function lock(call: ServiceCall, request: Uint8Array): Promise<void> {
  const { name, lease } = decode(LockRequest, request);
  await acquire(call.client, { name, lease, value: EMPTY_BYTES }, ({ key }, header) =>
    call.send(LockResponse, { header, key }),
  );
}

export async function unlock(call: ServiceCall, request: Uint8Array): Promise<void> {
  const { key } = decode(UnlockRequest, request);
  const { header } = await call.client.txn({ success: [{ requestDeleteRange: { key } }] });
  call.send(HeaderResponse, { header });
}
