import { campaign, getLeader, observe, proclaim, resign } from "./election.js";
import { checkHealth, watchHealth } from "./health.js";
import { lock, unlock } from "./lock.js";
import type { ServiceMethod } from "./service-call.js";

/**
 * By gRPC path: the methods that the store with the client's connection serves itself. replica/methods.ts lists those
 * that go to a replica.
 */
export const SERVICE_METHODS: ReadonlyMap<string, ServiceMethod> = new Map([
  ["/v3lockpb.Lock/Lock", { handle: lock, isLongLived: true }],
  ["/v3lockpb.Lock/Unlock", { handle: unlock, isLongLived: false }],
  ["/v3electionpb.Election/Campaign", { handle: campaign, isLongLived: true }],
  ["/v3electionpb.Election/Proclaim", { handle: proclaim, isLongLived: false }],
  ["/v3electionpb.Election/Leader", { handle: getLeader, isLongLived: false }],
  ["/v3electionpb.Election/Observe", { handle: observe, isLongLived: true }],
  ["/v3electionpb.Election/Resign", { handle: resign, isLongLived: false }],
  ["/grpc.health.v1.Health/Check", { handle: checkHealth, isLongLived: false }],
  ["/grpc.health.v1.Health/Watch", { handle: watchHealth, isLongLived: true }],
]);
