/** `kubectl rhea status`, `plan` and `explain`. They read only Kubernetes, so they work while the cluster is down. */
import { durationText, renderTable } from "@rhea/common";
import type { Condition, RheaStore, StoreStatus } from "@rhea/operator";
import { RESOURCES, rheaContainerStatus, type Pod } from "@rhea/operator/kube";
import { describeBlocked, describeRollout, describeStandby, type BlockedStatus } from "@rhea/resources";
import { printText } from "../commands/context.js";
import { renderDocument, write } from "../output.js";
import {
  findRheaCluster,
  findRheaStore,
  listPods,
  listRheaStores,
  type FoundCluster,
  type KubeAccess,
} from "./cluster-objects.js";
import type { PluginContext } from "./context.js";

/** The other conditions are abnormal unless they are true. */
const ABNORMAL_IF_TRUE: readonly string[] = ["Reconciling", "Stalled", "Blocked"];

/** `status NAME`: the conditions in words, members and stores. */
export async function showStatus({ kube, cli, output, wallMs }: PluginContext, name: string): Promise<void> {
  const cluster = await findRheaCluster(kube, name);
  const stores = await listRheaStores(kube, cluster);
  if (output !== "table") {
    await write(cli.stdout, renderDocument(output, { status: cluster.status, stores }));
    return;
  }
  await write(cli.stdout, `${headline(cluster, wallMs)}\n\n`);
  const { conditions = [], pd, stores: rows = [], blocked = [], regions, rebalancing, certificates } = cluster.status;
  await write(cli.stdout, `${conditionTable(conditions, wallMs)}\n`);
  const members = (pd?.list ?? []).map(({ name: member, ready, message }) => [
    member,
    ready ? (member === pd?.leader ? "leads" : "follows") : "not ready",
    message ?? "",
  ]);
  if (members.length > 0) await write(cli.stdout, `${renderTable(["PD", "STATE", "MESSAGE"], members)}\n`);
  await write(cli.stdout, `${storeTable(rows)}\n`);
  if (regions !== undefined) {
    const { total, underReplicated, noQuorum } = regions;
    await write(cli.stdout, `regions: ${total}, ${underReplicated} under-replicated, ${noQuorum} without a quorum\n`);
  }
  if (rebalancing !== undefined) await write(cli.stdout, `rebalancing: ${rebalancing}\n`);
  if (certificates?.nextExpiryAt !== undefined) {
    await write(cli.stdout, `certificates: ${expiryText(certificates.nextExpiryAt, wallMs)}\n`);
  }
  const { backup, standby, rollout } = cluster.status;
  if (rollout !== undefined) await write(cli.stdout, `${describeRollout(rollout)}\n`);
  const isPrimary = standby === undefined || standby.role === "Primary";
  if (backup !== undefined && isPrimary) await write(cli.stdout, backupLine(backup, wallMs));
  if (standby !== undefined) await write(cli.stdout, `${describeStandby(standby)}\n`);
  for (const entry of blocked) await write(cli.stdout, `${blockedLine(entry, wallMs)}\n`);
}

/** `plan NAME`: what the operator does next, or would do in mode Plan. */
export async function showPlan(context: PluginContext, name: string): Promise<void> {
  const { plan = [], blocked = [], rollout } = (await findRheaCluster(context.kube, name)).status;
  const steps = plan.map(
    ({ action, reason, proof, undo }) => `${action}\n  why:   ${reason}\n  proof: ${proof}\n  undo:  ${undo}\n`,
  );
  const holds = rollout?.phase === "Held" ? blocked.map((entry) => `${blockedLine(entry, context.wallMs)}\n`) : [];
  await printText(context, plan, steps.join("") || holds.join("") || "nothing to do\n");
}

/**
 * `explain NAME [STORE]`: why the cluster, or a store, is as it is: its conditions, its pod and the last events about
 * it.
 */
export async function explain(context: PluginContext, name: string, storeName: string | undefined): Promise<void> {
  const { kube, wallMs } = context;
  const cluster = await findRheaCluster(kube, name);
  const store = storeName === undefined ? undefined : await findRheaStore(kube, cluster, storeName);
  const pods = await listPods(kube, cluster);
  const names = storeName === undefined ? [name, ...pods.map(podName)] : [storeName];
  const { blocked = [], conditions = [], stores = [], plan = [] } = cluster.status;
  const findings =
    store === undefined
      ? conditions
          .filter(({ type, status }) => (status === "True") === ABNORMAL_IF_TRUE.includes(type))
          .map(({ type, status, message }) => `${type}=${status}: ${message}`)
      : [
          explainStore(store, stores),
          describePod(
            storeName ?? "",
            pods.find((pod) => podName(pod) === storeName),
          ),
        ];
  const held = blocked.filter(({ object }) => storeName === undefined || object === storeName);
  const next = plan.filter(({ action }) => storeName === undefined || action.split(" ").includes(storeName));
  const events = await recentEvents(kube, names);
  const lines = [
    ...findings,
    ...held.map((entry) => blockedLine(entry, wallMs)),
    ...next.map(({ action, reason }) => `next: ${action}: ${reason}`),
    ...(events.length === 0 ? [] : [""]),
    ...events.map(
      ({ time, type, object, reason, note }) => `${time.slice(0, 19)}  ${type}  ${object}  ${reason}: ${note}`,
    ),
  ];
  await printText(context, { findings, blocked: held, plan: next, events }, lines.map((line) => `${line}\n`).join(""));
}

function explainStore({ metadata, spec }: RheaStore, stores: readonly StoreStatus[]): string {
  const name = metadata?.name ?? "";
  const row = stores.find((candidate) => candidate.name === name);
  const marks = spec.drain === true ? "; you have asked to drain it (undo cancels that)" : "";
  if (row === undefined) return `${name}: the operator has not reported it yet${marks}`;
  const counts = `${row.regions ?? 0} regions, leader of ${row.leaders ?? 0}, ${row.pendingPeers ?? 0} peers pending`;
  const drained = row.drainedRatio === undefined ? "" : `, ${Math.round(row.drainedRatio * 100)} % drained`;
  const message = row.message === undefined ? "" : `: ${row.message}`;
  return `${name} is ${row.state}${message}; ${counts}${drained}${marks}`;
}

function describePod(name: string, pod: Pod | undefined): string {
  if (pod === undefined) return `pod ${name}: there is none`;
  const { phase = "Unknown", conditions = [] } = pod.status ?? {};
  const state = rheaContainerStatus(pod)?.state;
  const waiting =
    state?.waiting === undefined ? "" : `, waiting: ${state.waiting.reason ?? ""} ${state.waiting.message ?? ""}`;
  const last = rheaContainerStatus(pod)?.lastState?.terminated;
  const ended =
    last === undefined
      ? ""
      : `, last exited with code ${last.exitCode}${last.reason === "OOMKilled" ? " (OOMKilled)" : ""}`;
  const held = conditions.find(({ type, status }) => type === "PodScheduled" && status === "False");
  const node = pod.spec?.nodeName ?? "no node yet";
  return `pod ${name}: ${phase} on ${node}${waiting.trimEnd()}${ended}${held?.message === undefined ? "" : `, ${held.message}`}`;
}

/** The latest events about the named objects, oldest first. */
export async function recentEvents({ client, namespace }: KubeAccess, names: readonly string[]) {
  const { items } = await client.list(RESOURCES.events, { namespace });
  // Events of older components have no eventTime, those of newer ones no timestamp of their own.
  const timeOf = ({ series, deprecatedLastTimestamp, eventTime, metadata }: (typeof items)[number]) =>
    [series?.lastObservedTime, deprecatedLastTimestamp, eventTime, metadata?.creationTimestamp].find(Boolean) ?? "";
  return items
    .filter(({ regarding }) => names.includes(regarding?.name ?? ""))
    .toSorted((a, b) => timeOf(a).localeCompare(timeOf(b)))
    .slice(-15)
    .map((event) => {
      const { type = "", regarding, reason = "", note = "" } = event;
      return { time: timeOf(event), type, object: regarding?.name ?? "", reason, note };
    });
}

function headline({ name, namespace, object, status }: FoundCluster, wallMs: () => number): string {
  const ready = status.conditions?.find(({ type }) => type === "Ready");
  const generation = object.metadata?.generation;
  const lag =
    generation !== undefined && status.observedGeneration !== generation
      ? " (the operator has not seen the last change yet)"
      : "";
  const summary =
    ready === undefined
      ? "no status yet: is the operator running?"
      : `${ready.status === "True" ? "Ready" : "not Ready"} for ${sinceText(ready.lastTransitionTime, wallMs)}`;
  return `${namespace}/${name}: ${summary}${lag}`;
}

function backupLine(backup: NonNullable<FoundCluster["status"]["backup"]>, wallMs: () => number): string {
  const { destination = "", earliestRestorableTime: from, latestRestorableTime: to, lastVerifiedTime } = backup;
  const window = to === undefined ? "no restore point yet" : `restorable from ${from ?? to} to ${to}`;
  const verified =
    lastVerifiedTime === undefined ? "never verified" : `verified ${sinceText(lastVerifiedTime, wallMs)} ago`;
  return `backup: ${destination}: ${window}, ${verified}\n`;
}

function conditionTable(conditions: readonly Condition[], wallMs: () => number): string {
  const rows = conditions.map(({ type, status, reason, message, lastTransitionTime }) => [
    type,
    status,
    sinceText(lastTransitionTime, wallMs),
    reason,
    message,
  ]);
  return renderTable(["CONDITION", "STATUS", "SINCE", "REASON", "MESSAGE"], rows);
}

function storeTable(stores: readonly StoreStatus[]): string {
  const rows = stores.map(({ name, id, state, leaders, regions, pendingPeers, node, message }) => [
    name,
    id ?? "-",
    state,
    leaders ?? "-",
    regions ?? "-",
    pendingPeers ?? "-",
    node ?? "-",
    message ?? "",
  ]);
  return renderTable(["STORE", "ID", "STATE", "LEADERS", "REGIONS", "PENDING", "NODE", "MESSAGE"], rows);
}

const podName = (pod: Pod): string => pod.metadata?.name ?? "";
const sinceText = (time = "", wallMs: () => number): string => durationText(Math.max(0, wallMs() - Date.parse(time)));
const blockedLine = (entry: BlockedStatus, wallMs: () => number): string =>
  `blocked: ${describeBlocked(entry)} (for ${sinceText(entry.since, wallMs)})`;

const expiryText = (time: string, wallMs: () => number): string =>
  Date.parse(time) > wallMs()
    ? `the next expires in ${durationText(Date.parse(time) - wallMs())}`
    : `one expired ${sinceText(time, wallMs)} ago`;
