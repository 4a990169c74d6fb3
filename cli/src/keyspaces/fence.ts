/**
 * Stops an etcd's writes with its CORRUPT alarm. NOSPACE would let deletions, lease expiry and puts in nested
 * transactions through. An alarm's member ID can be any number, so it carries the ID of the cutover that raised it.
 */
import { randomInt } from "node:crypto";
import type { KeyspaceRef } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { AlarmAction, AlarmType, Empty, HeaderResponse, LeaseRequest, StatusResponse } from "@rhea/proto/etcd";
import type { CliEnvironment } from "../environment.js";
import type { EtcdClient } from "./etcd-client.js";

/**
 * A cutover's ID has the high bits of its keyspace's ID, and random low bits. `--undo` finds the alarms of earlier runs
 * by those high bits, so this number must not change between versions.
 */
const IDS_PER_KEYSPACE = 2 ** 24;

const BEFORE_3_6 = /^(3\.[0-5]\.|$)/;

const prefixOf = (id: number): number => id - (id % IDS_PER_KEYSPACE);

export const newCutoverId = ({ id }: KeyspaceRef): number => prefixOf(id) + randomInt(1, IDS_PER_KEYSPACE);

async function alarm(etcd: EtcdClient, action: AlarmAction, memberId = 0): Promise<number[]> {
  return (await etcd.alarm({ action, memberId, alarm: AlarmType.CORRUPT })).alarms.map((one) => one.memberId);
}

/**
 * Before 3.6, raising an alarm replaces the layer of etcd that checks permissions at apply, and no other fence is
 * sound. For an etcd with auth on, resolves to a description of that, or to undefined if its alarm keeps the checks.
 */
export async function authBypassOf(etcd: EtcdClient, cli: Pick<CliEnvironment, "sleep">): Promise<string | undefined> {
  const bypass = (which: string): string =>
    `under a cutover's alarm, ${which} checks no permissions for changes of users and roles, so any client could make itself root there`;
  // The storage version reaches 3.6 once all members have. A new cluster takes up to 4 s to set it.
  for (let seconds = 0; seconds < 6; seconds++) {
    const { version, storageVersion } = await etcd.call("Maintenance/Status", Empty.encode({}), StatusResponse);
    if (BEFORE_3_6.test(version)) return bypass(`etcd ${version}`);
    if (!BEFORE_3_6.test(storageVersion)) return undefined;
    await cli.sleep(1_000);
  }
  return bypass("a member of etcd before 3.6");
}

export const AUTH_BYPASS_REMEDY =
  "upgrade etcd to 3.6, or stop its writers and import it without --follow; if only trusted clients can reach it, pass --allow-auth-bypass to the cutover";

export async function raiseFence(etcd: EtcdClient, cutoverId: number): Promise<void> {
  if ((await alarm(etcd, AlarmAction.ACTIVATE, cutoverId)).includes(cutoverId)) return;
  throw new RheaError(
    "OPERATION_REFUSED",
    "the source has no CORRUPT alarm: stop its writers, and import it without --follow",
  );
}

/** The caller must first ensure that this cutover cannot open the keyspace, or both sides could take writes. */
export async function liftFence(etcd: EtcdClient, cutoverId: number): Promise<void> {
  await alarm(etcd, AlarmAction.DEACTIVATE, cutoverId);
}

/** The IDs of this keyspace's cutovers that fence etcd, and whether etcd has any other CORRUPT alarm. */
export async function listFences(
  etcd: EtcdClient,
  { id }: KeyspaceRef,
): Promise<{ own: number[]; hasOthers: boolean }> {
  const all = await alarm(etcd, AlarmAction.GET);
  const own = all.filter((memberId) => prefixOf(memberId) === prefixOf(id));
  return { own, hasOthers: own.length < all.length };
}

/** Resolves to the keyspace's own fences. */
export async function requireNoOtherAlarm(etcd: EtcdClient, keyspace: KeyspaceRef): Promise<number[]> {
  const { own, hasOthers } = await listFences(etcd, keyspace);
  if (!hasOthers) return own;
  const why = "it is damaged, or was cut over to another keyspace";
  throw new RheaError("OPERATION_REFUSED", `etcd has a CORRUPT alarm already (see etcdctl alarm list): ${why}`);
}

/** Rejects unless the cutover's alarm is raised, and etcd does refuse a write. */
export async function requireFenced(etcd: EtcdClient, keyspace: KeyspaceRef, cutoverId: number): Promise<void> {
  const [own, isRefused] = await Promise.all([requireNoOtherAlarm(etcd, keyspace), refusesWrites(etcd)]);
  if (own.includes(cutoverId) && isRefused) return;
  throw new RheaError("OPERATION_REFUSED", "etcd's alarm was disarmed during the cutover");
}

/** No lease has the ID 0, so revoking it is a write without effect. */
async function refusesWrites(etcd: EtcdClient): Promise<boolean> {
  try {
    await etcd.call("Lease/LeaseRevoke", LeaseRequest.encode({ id: 0n }), HeaderResponse);
    return false;
  } catch (thrown) {
    const { code } = RheaError.from(thrown);
    if (code !== "CORRUPTION" && code !== "NOT_FOUND") throw thrown;
    return code === "CORRUPTION";
  }
}
