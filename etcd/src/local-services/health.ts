/**
 * The handlers of `grpc.health.v1.Health`. As in etcd, only the empty service name is known, and SERVING means that
 * this server accepts calls, not that the keyspace has a quorum. A store that stops ends the watches with UNAVAILABLE.
 */
import { HealthCheckRequest, HealthCheckResponse, ServingStatus } from "@rhea/proto/etcd";
import { CODE, EtcdError, decode } from "../status.js";
import type { ServiceCall } from "./service-call.js";

export async function checkHealth(call: ServiceCall, request: Uint8Array): Promise<void> {
  if (decode(HealthCheckRequest, request).service !== "") throw new EtcdError(CODE.notFound, "unknown service");
  call.send(HealthCheckResponse, { status: ServingStatus.SERVING });
}

export async function watchHealth(call: ServiceCall, request: Uint8Array): Promise<void> {
  const isKnown = decode(HealthCheckRequest, request).service === "";
  call.send(HealthCheckResponse, { status: isKnown ? ServingStatus.SERVING : ServingStatus.SERVICE_UNKNOWN });
  await call.untilAborted();
}
