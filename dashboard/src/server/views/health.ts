/**
 * Judges the cluster's health, as the operator's conditions do: the cause first, then what it affects, and one next
 * step. Pure.
 */
import { STANDBY_GATE, awaitsPrimaryCheck } from "@rhea/client";
import type { Health, OperatorReport, Problem, RegionState, StoreRow } from "../../api.js";
import type { RegionSummary } from "../../cluster/regions.js";
import { hasQuorumWithout } from "../../cluster/stores.js";
import type { CommandBuilder } from "../commands.js";
import type { Snapshot } from "../monitor.js";

const MAX_STORE_PROBLEMS = 3;
const PLURAL_VERBS: Readonly<Record<string, string>> = { is: "are", has: "have", reports: "report" };
/** Stores keep serving without PD, so missing heartbeats do not prove an outage. */
const BRING_BACK = "Start the stores again. If they are running, check their logs, and that they can reach PD.";
const DISK_FULL_ADVICE = "Expand the volumes of the stores that lack disk space, add stores or delete keys.";

export function countRegions({ regions }: Snapshot, state: RegionState): number {
  return regions.filter(({ health }) => health === state).length;
}

function namesOf(stores: readonly StoreRow[]): string {
  const names = stores.map(({ name }) => name);
  return names.length <= 3 ? names.join(", ") : `${names.slice(0, 2).join(", ")} and ${names.length - 2} more`;
}

/** Names the zone or node that consists of just these stores, because that is the likely cause. */
function sharedDomain(group: readonly StoreRow[], all: readonly StoreRow[]): string {
  for (const [label, noun] of [
    ["host", "on node"],
    ["zone", "in zone"],
  ] as const) {
    const value = group[0]?.labels[label];
    const members = all.filter(({ labels }) => value !== undefined && labels[label] === value);
    if (members.length === group.length && members.every((store) => group.includes(store)))
      return ` (all stores ${noun} ${value ?? ""})`;
  }
  return "";
}

/** One line for all stores with the same problem. Lost data comes first, then stores that are down. */
function storeProblems(stores: readonly StoreRow[]): string[] {
  const rank = ({ hasLostData, isLive }: StoreRow) => (hasLostData ? 0 : isLive ? 2 : 1);
  const problems = [...new Set(stores.toSorted((a, b) => rank(a) - rank(b)).flatMap((store) => store.problems))];
  const lines = problems.slice(0, MAX_STORE_PROBLEMS).map((problem) => {
    const group = stores.filter((store) => store.problems.includes(problem));
    if (group.length === 1) return `${namesOf(group)} ${problem}`;
    const plural = problem.replace(/^\w+/, (verb) => PLURAL_VERBS[verb] ?? verb).replace("its disk", "their disks");
    return `${namesOf(group)}${sharedDomain(group, stores)} ${plural}`;
  });
  const more = problems.length - lines.length;
  return more > 0 ? [...lines, `More problems of stores: ${more}; see Stores and regions`] : lines;
}

/** The operator also sees nodes, volumes and changes of the spec, and its message ends in the next step. */
function operatorCause({ status }: OperatorReport): string | undefined {
  const find = (type: string, value: string) =>
    status?.conditions?.find((condition) => condition.type === type && condition.status === value);
  const unready = find("Ready", "False");
  if (unready?.reason === "CertificateExpired") return unready.message;
  return (find("Stalled", "True") ?? (unready && find("Blocked", "True")))?.message;
}

function backupProblems({ status }: OperatorReport): string[] {
  return (status?.conditions ?? []).flatMap(({ type, status: value, reason, message }) => {
    if (type === "Primary" && reason === "Lagging") return `The standby lags: ${message}`;
    return type === "BackupHealthy" && value === "False" ? `Backups are failing: ${message}` : [];
  });
}

/** A recovery can lose acknowledged writes, so it is offered only if the intact stores together are no quorum. */
function quorumAdvice({ stores, regions }: Snapshot, command: CommandBuilder): Problem {
  const lost = new Set(stores.filter(({ hasLostData }) => hasLostData).map(({ storeId }) => storeId));
  const isBeyondRepair = regions.some((region) => {
    if (region.health !== "no quorum") return false;
    const replicas = region.replicas.map((replica) => ({ ...replica, isDown: false }));
    return !hasQuorumWithout({ ...region, replicas }, (storeId) => lost.has(storeId));
  });
  if (isBeyondRepair)
    return {
      message: "Waiting does not help, unless you can bring the lost disks back.",
      command: command("Preview a recovery, which may lose the latest writes", "recover", "--dry-run"),
    };
  const isAnyDown = stores.some(({ isLive, hasLostData }) => !isLive && !hasLostData);
  return { message: isAnyDown ? BRING_BACK : "Check the stores' logs, and the network between them." };
}

function isBehindOn(storeId: number, { health, replicas }: RegionSummary): boolean {
  return (
    health === "under-replicated" && replicas.some((one) => one.storeId === storeId && (one.isPending || one.isDown))
  );
}

/** The step for the gravest of the problems that `healthOf` finds, unless a rollout's restart explains them. */
function nextStep(snapshot: Snapshot, command: CommandBuilder): Problem {
  const { info, stores, regions, operator } = snapshot;
  const lost = stores.filter(({ hasLostData }) => hasLostData);
  const down = stores.filter(({ isLive }) => !isLive);
  const restarting = operator.status?.rollout?.currentMember;
  const absent = [...down, ...info.members.filter(({ healthy }) => !healthy)];
  const isDiskFull = countRegions(snapshot, "disk full") > 0;
  if (absent.length === 1 && absent[0]?.name === restarting && lost.length === 0 && !isDiskFull)
    return { message: `The rollout is restarting ${restarting ?? ""}. Wait for it to serve again.` };
  if (countRegions(snapshot, "no quorum") > 0) return quorumAdvice(snapshot, command);
  if (isDiskFull) return { message: DISK_FULL_ADVICE };
  if (lost.length > 0)
    return { message: `Replace ${namesOf(lost)}: start a new store with another name, unless an operator does so.` };
  if (down.length > 0)
    return {
      message: `Start ${namesOf(down)} again, unless an operator does so. If that does not help, check the logs, and the network to PD.`,
    };
  if (info.members.some(({ healthy }) => !healthy))
    return {
      message: "Start the PD member again. If it is running, check its log, and the network between the members.",
    };
  const troubled = stores.filter(({ problems }) => problems.length > 0);
  if (troubled.length > 0) return { message: `Check the logs, disks and load of ${namesOf(troubled)}.` };
  const behind = stores.filter(({ storeId }) => regions.some((region) => isBehindOn(storeId, region)));
  if (behind.length > 0)
    return {
      message: `${namesOf(behind)} ${behind.length === 1 ? "is" : "are"} catching up. If this lasts, check the logs, and the network between the stores.`,
    };
  if (info.config?.schedulingPaused === true) return { message: "PD repairs nothing until you resume its scheduling." };
  if (regions.some(({ isolationProblem }) => isolationProblem !== ""))
    return {
      message: "Add stores in other zones or nodes, so that PD can spread the replicas. Activity lists the regions.",
    };
  return { message: "Follow PD's repairs in Activity. If none is running, add a store." };
}

/** Why clients are refused although the stores may be well. */
function refusals({ info, regions }: Snapshot, command: CommandBuilder): Problem[] {
  if (regions.length === 0) return [{ message: "The cluster has no regions yet: start its stores" }];
  if (awaitsPrimaryCheck(info))
    return [
      {
        message: "Clients are refused until the backup agent has read that no failover has replaced this cluster",
        command: command("See what the cluster waits for", "standby"),
      },
    ];
  const isRestoring = info.restore && info.restore.backup !== STANDBY_GATE;
  return isRestoring ? [{ message: "Clients are refused until the restore has finished" }] : [];
}

/** Without current data from PD, only the operator can tell the cause. */
export function unknownHealth(operator: OperatorReport): Health {
  const cause = operatorCause(operator);
  return { level: "Unknown", problems: cause === undefined ? [] : [{ message: cause }] };
}

export function healthOf(snapshot: Snapshot, command: CommandBuilder): Health {
  const { info, stores, regions, operator } = snapshot;
  if (snapshot.awaitsStores) {
    const awaited = namesOf(stores.filter(({ state }) => state === "unknown")) || "all stores";
    return {
      level: "Unknown",
      problems: [{ message: `PD has just started or resumed, and is waiting to hear from ${awaited}` }],
    };
  }
  const cause = operatorCause(operator);
  const noQuorum = countRegions(snapshot, "no quorum");
  const diskFull = countRegions(snapshot, "disk full");
  const affected = (what: string, count: number) => (count > 0 ? [`${what}: ${count} of ${regions.length}`] : []);
  const findings = [
    ...storeProblems(stores),
    ...info.members.filter(({ healthy }) => !healthy).map(({ name }) => `PD member ${name} is unreachable`),
    ...affected("Regions without a quorum", noQuorum),
    ...affected("Regions that accept only reads and deletes", diskFull),
    ...affected("Under-replicated regions", countRegions(snapshot, "under-replicated")),
    ...affected("Regions of unknown health", countRegions(snapshot, "unknown")),
    ...affected(
      "Regions that violate the isolation level",
      regions.filter((each) => each.isolationProblem !== "").length,
    ),
  ];
  const refused = refusals(snapshot, command);
  const problems = [
    ...(cause === undefined ? [] : [{ message: cause }]),
    ...refused,
    ...findings.map((message) => ({ message })),
    ...(cause === undefined && findings.length > 0 ? [nextStep(snapshot, command)] : []),
    ...backupProblems(operator).map((message) => ({ message })),
  ];
  if (refused.length > 0 || noQuorum > 0) return { level: "Unavailable", problems };
  if (diskFull > 0) return { level: "Disk full", problems };
  if (problems.length > 0) return { level: "Degraded", problems };
  return { level: info.restore?.backup === STANDBY_GATE ? "Standby" : "Healthy", problems };
}
