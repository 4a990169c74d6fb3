/** One group under load: how the members' CPU time, log and messages are summed up. */
import type { LoadResponse, LoadRequest, UsageResponse } from "./member-calls.js";
import type { RaftCluster } from "./members.js";

export const LOADED_GROUP = 1;

/** What a load did, and what it cost each member: store id to what it used meanwhile. */
export interface Measured extends LoadResponse {
  readonly used: ReadonlyMap<number, UsageResponse>;
  /** CPU time of all three, in microseconds per operation. */
  readonly cpuPerOperation: number;
}

/** Makes the loaded group on all members, led by store 1. */
export async function makeLoadedGroup(cluster: RaftCluster): Promise<void> {
  await cluster.callAll("createGroups", { firstGroup: LOADED_GROUP, count: 1 });
  await cluster.member(1).call("lead", LOADED_GROUP);
}

/** Runs a load on the leader. */
export async function measure(cluster: RaftCluster, request: Omit<LoadRequest, "group">): Promise<Measured> {
  const before = await cluster.callAll("usage");
  const done = await cluster.member(1).call("propose", { group: LOADED_GROUP, ...request });
  const after = await cluster.callAll("usage");
  const used = new Map(after.map((each, i) => [i + 1, difference(each, before[i])]));
  const cpu = [...used.values()].reduce((sum, { cpuMicroseconds }) => sum + cpuMicroseconds, 0);
  return { ...done, used, cpuPerOperation: cpu / done.operations };
}

/** CPU time per operation of each member, as text. */
export function renderCpu({ used, operations, cpuPerOperation }: Measured, leader: number): string {
  const parts = [...used].map(
    ([storeId, { cpuMicroseconds }]) =>
      `store ${storeId}${storeId === leader ? " (here)" : ""} ${(cpuMicroseconds / operations).toFixed(2)}`,
  );
  return `CPU ${cpuPerOperation.toFixed(2)} us per operation: ${parts.join(", ")}`;
}

function difference(after: UsageResponse, before: UsageResponse | undefined): UsageResponse {
  if (before === undefined) return after;
  return {
    cpuMicroseconds: after.cpuMicroseconds - before.cpuMicroseconds,
    turns: after.turns - before.turns,
    syncs: after.syncs - before.syncs,
    syncSeconds: after.syncSeconds - before.syncSeconds,
    messagesSent: after.messagesSent - before.messagesSent,
    leaders: after.leaders,
  };
}
