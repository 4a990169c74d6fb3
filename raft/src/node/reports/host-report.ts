/** Formats the debug dump that `RaftHost.describe` returns. */
import type { HostStats, LinkStats } from "../api.js";
import type { NodeStatus } from "../node-api.js";

/** The most groups in a dump. Unhealthy ones come first. */
const MAX_GROUP_LINES = 500;

export interface HostReport {
  readonly clusterId: number;
  readonly storeId: number;
  readonly incarnation: number;
  readonly stats: HostStats;
  /** The log's statistics, as they are. */
  readonly log: object;
  readonly groups: Iterable<{ status(): NodeStatus; readonly quiescence: { readonly quiesced: object | undefined } }>;
}

/** Writes a dump of a host: some lines of statistics, a line for each link and, up to 500, for each group. */
export function describeHost({ clusterId, storeId, incarnation, stats, log, groups }: HostReport): string {
  const { links, ...counters } = stats;
  const lines = [`raft host of store ${storeId}, cluster ${clusterId}, incarnation ${incarnation}`];
  lines.push(`host: ${pairs(counters)}`, `log: ${pairs(log)}`);
  for (const link of links) lines.push(linkLine(link));
  const unhealthy: string[] = [];
  const healthy: string[] = [];
  let omitted = 0;
  for (const group of groups) {
    const status = group.status();
    const list = needsAttention(status) ? unhealthy : healthy;
    if (list.length < MAX_GROUP_LINES) list.push(groupLine(status, group.quiescence.quiesced !== undefined));
    else omitted++;
  }
  const shown = [...unhealthy, ...healthy].slice(0, MAX_GROUP_LINES);
  omitted += unhealthy.length + healthy.length - shown.length;
  lines.push(...shown);
  if (omitted > 0) lines.push(`and ${omitted} more groups`);
  return `${lines.join("\n")}\n`;
}

function needsAttention({ state, leader, error, applied, committed }: NodeStatus): boolean {
  return error !== undefined || leader === 0 || state === "transferring" || applied < committed;
}

function linkLine({ storeId, state, queuedMessages, queuedBytes, failures }: LinkStats): string {
  return `link to store ${storeId}: ${state}, ${queuedMessages} messages (${queuedBytes} bytes) queued, ${failures} failures`;
}

function groupLine(status: NodeStatus, isQuiesced: boolean): string {
  const { groupId, peerId, state, term, leader, truncatedIndex, applied, committed, lastIndex, error } = status;
  const where = `log ${truncatedIndex + 1}..${lastIndex} committed ${committed} applied ${applied}`;
  const followers = status.progress
    .filter((peer) => peer.peerId !== peerId)
    .map((peer) => `${peer.peerId}:${peer.state}:${peer.match}`);
  const tail = [
    ...(isQuiesced ? ["quiesced"] : []),
    ...(followers.length > 0 ? [`followers ${followers.join(" ")}`] : []),
    ...(error === undefined ? [] : [`error ${error.code}: ${error.message}`]),
  ];
  return [`group ${groupId} peer ${peerId}: ${state}, term ${term}, leader ${leader}, ${where}`, ...tail].join(", ");
}

function pairs(counters: object): string {
  return Object.entries(counters)
    .map(([name, value]) => `${name}=${String(value)}`)
    .join(" ");
}
