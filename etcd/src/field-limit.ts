/**
 * Limits the number of protobuf fields in a request. Decoding cannot be interrupted, and a 2 MiB request can have two
 * million fields, which would stall every keyspace. The limit is checked on arrival and not at apply, because all
 * versions must apply the same commands.
 */
import { hasManyFields, type Nesting } from "@rhea/proto";
import { ERRORS, decode } from "./status.js";

/** The transaction limit allows 4,096 ranges with all their options. */
const MAX_FIELDS = { txn: 1 << 16, other: 1 << 12 } as const;

const FLAT: Nesting = {};
const OPERATION: Nesting = { 1: FLAT, 2: FLAT, 3: FLAT };
const TXN: Nesting = (OPERATION[4] = { 1: FLAT, 2: OPERATION, 3: OPERATION });

/** As in etcd.proto. All other requests are flat. */
const NESTINGS = new Map<string, Nesting>([
  ["/etcdserverpb.KV/Txn", TXN],
  ["/etcdserverpb.Watch/Watch", { 1: { 5: "packed", 1000: FLAT }, 2: FLAT, 3: FLAT }],
  ["/etcdserverpb.Auth/UserAdd", { 3: FLAT }],
  ["/etcdserverpb.Auth/RoleGrantPermission", { 2: FLAT }],
  ["/v3electionpb.Election/Proclaim", { 1: FLAT }],
  ["/v3electionpb.Election/Resign", { 1: FLAT }],
]);

/** Throws an EtcdError. */
export function checkFieldCount(path: string, request: Uint8Array): void {
  // Each field takes at least one byte, so a short request cannot exceed a limit.
  if (request.length <= MAX_FIELDS.other) return;
  const nesting = NESTINGS.get(path) ?? FLAT;
  const max = nesting === TXN ? MAX_FIELDS.txn : MAX_FIELDS.other;
  if (decode({ decode: (bytes) => hasManyFields(bytes, nesting, max) }, request))
    throw nesting === TXN ? ERRORS.tooManyOps : ERRORS.requestTooLarge;
}
