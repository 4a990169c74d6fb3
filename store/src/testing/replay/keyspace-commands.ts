/** The keyspace commands of a new fixture: every action. */
import { COMMANDS } from "@rhea/etcd/testing";
import {
  CommandKind,
  KeyspaceAction,
  KeyspaceCommand,
  ManageKeyspaceRequest,
  RevisionSample,
  keyspaceRange,
  toBytes,
} from "@rhea/proto";
import type { ManageKeyspaceRequestInit } from "@rhea/proto";
import * as etcd from "@rhea/proto/etcd";
import { bytes } from "../test-engine.js";
import type { Recorder } from "./recorder.js";

type Step = readonly [action: keyof typeof COMMANDS, request?: Uint8Array];

const KEYSPACE_REGION = 30;
const [key, value, secret] = [bytes("k"), bytes("v"), Buffer.alloc(32, 9)];
const passwordHash = `$2a$10$${"a".repeat(53)}`;
const named = (name: string) => toBytes(etcd.AuthNameRequest, { name });
const lease = (id: bigint) => toBytes(etcd.LeaseGrantRequest, { id, ttl: 2 });
const manage = (action: KeyspaceAction, request?: ManageKeyspaceRequestInit): Step => [
  "manage",
  toBytes(ManageKeyspaceRequest, { name: "a", id: 1, cutoverId: 7, action, ...request }),
];
const VERSION = toBytes(etcd.KeyValue, { key, value, createRevision: 2, modRevision: 2, version: 1 });
const ROOT_ROLE = toBytes(etcd.AuthUserRoleRequest, { user: "root", role: "root" });

const STEPS: readonly Step[] = [
  manage(KeyspaceAction.KEYSPACE_CREATE, { forLoading: true, follows: "etcd", loadId: "load" }),
  manage(KeyspaceAction.KEYSPACE_REPLAY, { keys: [VERSION], revision: 2 }),
  manage(KeyspaceAction.KEYSPACE_SET_CUTOVER),
  manage(KeyspaceAction.KEYSPACE_LOAD, { leases: [lease(1n)] }),
  manage(KeyspaceAction.KEYSPACE_LOAD_AUTH, {
    auth: { revision: 3, users: [toBytes(etcd.StoredUser, { name: "u" })] },
  }),
  manage(KeyspaceAction.KEYSPACE_OPEN, { revision: 2 }),
  manage(KeyspaceAction.KEYSPACE_SET_PASSWORD, { user: "u", passwordHash }),
  manage(KeyspaceAction.KEYSPACE_CONFIGURE, { owner: "me", settings: { maxTxnOps: 200, historyMs: 600_000 } }),
  ["grantLease", lease(0n)],
  ["grantLease", lease(2n)],
  ["renewLease", toBytes(etcd.LeaseRequest, { id: 1n })],
  ["deleteRange", toBytes(etcd.DeleteRangeRequest, { key })],
  ["put", toBytes(etcd.PutRequest, { key, value, lease: 1n })],
  ["revokeLease", toBytes(etcd.LeaseRequest, { id: 1n })],
  ["txn", toBytes(etcd.TxnRequest, { compare: [{ key }], success: [{ requestPut: { key, value, lease: 2n } }] })],
  ["expireLease", toBytes(etcd.LeaseRequest, { id: 2n })],
  ["sampleRevision", toBytes(RevisionSample, { revision: 5 })],
  ["compact", toBytes(etcd.CompactionRequest, { revision: 5 })],
  ["sweep"],
  ["raiseManualAlarm"],
  ["setAlarm", toBytes(etcd.AlarmRequest, { action: etcd.AlarmAction.DEACTIVATE })],
  ["addUser", named("root")],
  ["addBcryptHash", toBytes(etcd.StoredUser, { name: "root", password: secret })],
  ["changePassword", named("u")],
  ["addRole", named("r")],
  ["grantPermission", toBytes(etcd.AuthRoleGrantPermissionRequest, { name: "r", perm: { key } })],
  ["revokePermission", toBytes(etcd.AuthRoleRevokePermissionRequest, { role: "r", key })],
  ["grantRole", ROOT_ROLE],
  ["enableAuth"],
  ["disableAuth"],
  ["revokeRole", ROOT_ROLE],
  ["deleteRole", named("r")],
  ["deleteUser", named("u")],
  manage(KeyspaceAction.KEYSPACE_CREATE, { id: 2, replacesId: 1, forLoading: true, keepsAuth: true }),
  ["sweep"],
  manage(KeyspaceAction.KEYSPACE_DELETE, { id: 2 }),
  ["sweep"],
];

export async function recordKeyspaceCommands(log: Recorder): Promise<void> {
  const { start, end } = keyspaceRange("a");
  const child = (splitKey: string, id: number) => ({
    splitKey: bytes(splitKey),
    childRegionId: id,
    childPeerIds: [id + 1],
  });
  const split = { ...child(start, KEYSPACE_REGION), furtherChildren: [child(end, 40)] };
  await log.log("split off a keyspace", { kind: CommandKind.CMD_SPLIT, split });
  for (const [action, request] of STEPS) {
    log.nowMs += 1_000;
    const command = toBytes(KeyspaceCommand, { action: COMMANDS[action][0], request, secret });
    await log.log(`keyspace: ${action}`, { kind: CommandKind.CMD_KEYSPACE, value: command }, KEYSPACE_REGION);
  }
}
