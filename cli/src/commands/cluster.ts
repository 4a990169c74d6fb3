/** Commands that show the cluster: cluster, stores, regions, operations. */
import { RheaError, bytesText, durationText, keyText, toLatin1 } from "@rhea/common";
import {
  CLUSTER_SETTINGS,
  STANDBY_GATE,
  awaitsPrimaryCheck,
  keyspaceAt,
  peerRoleName,
  stepKindName,
  storeStateName,
  type ClusterConfigInit,
  type ClusterInfoResponse,
  type Operation,
  type RegionHealth,
  type RegionRoute,
  type StoreInfo,
} from "@rhea/client";
import { healthText } from "@rhea/dashboard/cluster";
import { NOT_CHECKED, NOT_PRIMARY, describeSlowCause, isLowOnSpace } from "@rhea/proto";
import { warn } from "../diagnostics.js";
import { print, optionalNumber, wholeNumber, type CommandContext } from "./context.js";
import { rangeOf, type RangeOptions } from "./data.js";
import { diskSpaceWarning } from "./disk-space.js";
import { durationMs } from "./duration.js";
import { sizeBytes } from "./size.js";
import {
  REGION_STATS_HEADERS,
  STORE_STATS_HEADERS,
  regionStatsJson,
  regionStatsRow,
  storeStatsJson,
  storeStatsRow,
} from "./stats.js";

const SETTINGS: Readonly<Record<string, { readonly type: string }>> = CLUSTER_SETTINGS;

function parseSetting(text: string): ClusterConfigInit {
  const [name = "", value = ""] = text.split(/=(.*)/s, 2);
  const kind = SETTINGS[name]?.type;
  if (kind === undefined) {
    throw new RheaError(
      "INVALID_ARGUMENT",
      `--set ${text}: unknown key, expected one of ${Object.keys(SETTINGS).join(", ")}`,
    );
  }
  if (name.endsWith("Ms")) return { [name]: durationMs(value, `--set ${name}`, { bare: "ms", minMs: 0 }) };
  if (name.includes("Bytes")) return { [name]: sizeBytes(value, `--set ${name}`) };
  if (kind === "integer") return { [name]: wholeNumber(value, `--set ${name}`, 0) };
  if (kind === "string" && value === "")
    throw new RheaError("INVALID_ARGUMENT", `--set ${name} has no value: to clear the setting, write ${name}=none`);
  if (kind === "string") return { [name]: value === "none" ? "" : value };
  if (value === "true" || value === "false") return { [name]: value === "true" };
  throw new RheaError("INVALID_ARGUMENT", `--set ${name}: ${JSON.stringify(value)} given, expected true or false`);
}

/** `cluster`: id, members and configuration; `--set` changes it. */
export async function cluster(context: CommandContext, options: { readonly set?: readonly string[] }): Promise<void> {
  const changes = (options.set ?? []).map(parseSetting);
  const names = changes.flatMap((change) => Object.keys(change));
  const repeated = names.find((name, at) => names.indexOf(name) !== at);
  if (repeated !== undefined) throw new RheaError("INVALID_ARGUMENT", `--set ${repeated} is given more than once`);
  const admin = await context.admin();
  if (changes.length > 0) await admin.setClusterConfig(Object.assign({}, ...changes) as ClusterConfigInit);
  const info = await admin.clusterInfo();
  const config = Object.entries(info.config ?? {}).filter(
    (entry): entry is [string, string | number | boolean] => typeof entry[1] !== "object",
  );
  const users = info.config?.users?.list ?? [];
  const revocations = info.config?.revocations?.list;
  const rows: [string, string][] = [
    ["cluster", String(info.clusterId)],
    ["bootstrapped", String(info.bootstrapped)],
    ["version", info.version],
    ...metadataLossText(info.loss),
    ...restoreText(info),
    ...(info.hostClusterId ? [["guest of", String(info.hostClusterId)] satisfies [string, string]] : []),
    ...info.members.map(({ name, memberId, address, leader }): [string, string] => [
      "pd",
      `${name} (${memberId}) ${address}${leader ? " leader" : ""}`,
    ]),
    ...config.map(([name, value]): [string, string] => [name, String(value)]),
    ...users.map(({ name, grants, weight }): [string, string] => [
      "user",
      `${name}: ${grants.map(({ access, prefix }) => `${access} ${JSON.stringify(prefix)}`).join(", ")}${weight ? ` (weight ${weight})` : ""}`,
    ]),
    ...(revocations ?? []).map(({ role, name, beforeMs }): [string, string] => [
      "revoked",
      `${role}/${name}: certificates from before ${new Date(beforeMs).toISOString()}`,
    ]),
  ];
  await print(
    context,
    { ...info, config: Object.fromEntries(config), users, ...(revocations && { revocations }) },
    ["KEY", "VALUE"],
    rows,
  );
}

function restoreText({ restore, restoredFrom }: ClusterInfoResponse): [string, string][] {
  if (!restore) return restoredFrom ? [["restored from", restoredFrom]] : [];
  if (restore.backup === STANDBY_GATE)
    return [["closed", `${awaitsPrimaryCheck({ restore }) ? NOT_CHECKED : NOT_PRIMARY}; see rheactl standby`]];
  const state = restore.backup === "" ? "not begun" : `unfinished, from ${restore.backup}`;
  return [["restore", `${state}: clients are refused until rheactl restore has finished`]];
}

/** Reports that PD's data is lost or only partly rebuilt, with the next step. */
function metadataLossText(loss: ClusterInfoResponse["loss"]): [string, string][] {
  if (loss === null || loss.whole) return [];
  const text = `lost: ${loss.evidence}: run rheactl pd rebuild; the stores keep serving`;
  return [
    [
      "records",
      loss.rebuiltAt === 0
        ? text
        : "rebuilt; PD moves nothing until every key range was reported, for schedule.maxDownTimeMs at most",
    ],
  ];
}

function storeJson(info: StoreInfo): object {
  const { store, stats, ...rest } = info;
  return {
    storeId: store?.storeId,
    name: store?.name,
    address: store?.address,
    statusAddress: store?.statusAddress,
    state: storeStateName(store?.state ?? 0),
    labels: store?.labels,
    version: store?.version,
    incarnation: store?.incarnation,
    ...rest,
    slowCause: info.slowCause,
    capacity: stats?.capacity,
    available: stats?.available,
    usedSize: stats?.usedSize,
    isBusy: stats?.isBusy,
    faults: stats?.faults,
  };
}

export async function stores(
  context: CommandContext,
  options: { readonly all?: boolean; readonly stats?: boolean },
): Promise<void> {
  const admin = await context.admin();
  const list = await admin.stores({ includeTombstones: options.all === true });
  const warning = await diskSpaceWarning(admin, list);
  if (warning !== undefined) warn(context, warning);
  if (options.stats === true) {
    const json = list.map((info) => ({ ...storeJson(info), ...storeStatsJson(info) }));
    return print(context, json, STORE_STATS_HEADERS, list.map(storeStatsRow));
  }
  const rows = list.map((info) => [
    info.store?.storeId ?? 0,
    info.store?.name ?? "",
    info.store?.address ?? "",
    storeStateName(info.store?.state ?? 0) +
      (info.diskLost ? " (disk lost)" : isLowOnSpace(info.stats) ? " (disk full)" : "") +
      (info.slowCause === "" ? "" : ` (${describeSlowCause(info.slowCause)})`),
    info.regionCount,
    info.leaderCount,
    info.pendingPeerCount,
    bytesText(info.stats?.usedSize ?? 0),
    bytesText(info.stats?.available ?? 0),
    durationText(info.lastHeartbeatMsAgo),
    drainText(info),
  ]);
  const headers = ["ID", "NAME", "ADDRESS", "STATE", "REGIONS", "LEADERS", "PENDING", "USED", "FREE", "HEARD", "DRAIN"];
  await print(context, list.map(storeJson), headers, rows);
}

function drainText(info: StoreInfo): string {
  if (storeStateName(info.store?.state ?? 0) !== "draining") return "-";
  const done = `${Math.floor(info.drainedRatio * 100)} %`;
  return info.drainBlocked === "" ? done : `${done}, blocked: ${info.drainBlocked}`;
}

export interface RegionsOptions extends RangeOptions {
  readonly stats?: boolean;
  readonly limit?: string;
}

/** `regions`, in key order. */
export async function regions(context: CommandContext, options: RegionsOptions): Promise<void> {
  const { start, end } = rangeOf(options);
  const admin = await context.admin();
  const response = await admin.regions({
    startKey: start,
    endKey: end,
    withHealth: true,
    ...(options.limit === undefined ? {} : { limit: wholeNumber(options.limit, "--limit") }),
  });
  const isUnknown = response.health.some(({ hasQuorum }) => !hasQuorum) && (await admin.clusterInfo()).awaitsStores;
  if (isUnknown)
    warn(context, "PD has just started and has not heard from every store, so the regions' health is unknown");
  const health = new Map(isUnknown ? [] : response.health.map((each) => [each.regionId, each]));
  const found = response.routes.flatMap(({ region, leader }) => (region === null ? [] : [{ region, leader }]));
  if (options.stats === true) {
    const both = found.map((route) => [route, health.get(route.region.regionId)] as const);
    const json = both.map(([route, state]) => ({ ...regionJson(route, state), ...regionStatsJson(state) }));
    return print(
      context,
      json,
      REGION_STATS_HEADERS,
      both.map(([route, state]) => regionStatsRow(route, state)),
    );
  }
  const rows = found.map(({ region, leader }) => {
    const state = health.get(region.regionId);
    const keyspace = keyspaceOf(region);
    return [
      region.regionId,
      ...(keyspace === undefined
        ? [keyText(region.startKey), keyText(region.endKey)]
        : [`(keyspace ${keyspace})`, "-"]),
      `${region.epoch?.confVer ?? 0}.${region.epoch?.version ?? 0}`,
      leader === null ? "-" : String(leader.storeId),
      peersText(region, state),
      bytesText(state?.approximateSize ?? 0),
      state?.approximateKeys ?? 0,
      healthText(state, region) + (state?.isolationProblem ? `: ${state.isolationProblem}` : ""),
    ];
  });
  const json = found.map(({ region, leader }) => regionJson({ region, leader }, health.get(region.regionId)));
  await print(context, json, ["ID", "START", "END", "EPOCH", "LEADER", "PEERS", "SIZE", "KEYS", "HEALTH"], rows);
}

function keyspaceOf(region: RegionRoute["region"]): string | undefined {
  return region === null ? undefined : keyspaceAt(toLatin1(region.startKey), toLatin1(region.endKey));
}

function peersText(region: NonNullable<RegionRoute["region"]>, health: RegionHealth | undefined): string {
  return region.peers
    .map(({ peerId, storeId, role }) => {
      const marks = [
        ...(peerRoleName(role) === "voter" ? [] : [peerRoleName(role)]),
        ...(health?.pinnedPeerIds.includes(peerId) === true ? ["pinned"] : []),
        ...(health?.downPeerIds.includes(peerId) === true ? ["down"] : []),
        ...(health?.pendingPeerIds.includes(peerId) === true ? ["pending"] : []),
      ];
      return marks.length === 0 ? String(storeId) : `${storeId}(${marks.join(",")})`;
    })
    .join(" ");
}

function regionJson(route: RegionRoute, health: RegionHealth | undefined): object {
  const { region, leader } = route;
  return {
    regionId: region?.regionId,
    startKey: keyText(region?.startKey ?? Buffer.alloc(0)),
    endKey: keyText(region?.endKey ?? Buffer.alloc(0)),
    keyspace: keyspaceOf(region),
    epoch: region?.epoch,
    leader: leader === null ? null : { peerId: leader.peerId, storeId: leader.storeId },
    peers: region?.peers.map((peer) => ({ ...peer, role: peerRoleName(peer.role) })),
    health: health === undefined ? null : { ...health, state: healthText(health, region) },
  };
}

/** An operation as JSON. */
export function operationJson(operation: Operation): unknown {
  return {
    ...operation,
    steps: operation.steps.map((step) => ({
      kind: stepKindName(step.kind),
      peer: step.peer === null ? null : { ...step.peer, role: peerRoleName(step.peer.role) },
      splitKey: keyText(step.splitKey),
      childRegionId: step.childRegionId,
      furtherChildren: step.furtherChildren.map(({ splitKey, childRegionId }) => ({
        splitKey: keyText(splitKey),
        childRegionId,
      })),
      ...(step.source ? { targetRegionId: step.regionId } : {}),
    })),
  };
}

/** Headers of {@link operationRow}. `top` relabels the first one, so the id must stay first. */
export const OPERATION_HEADERS = ["ID", "REGION", "KIND", "ORIGIN", "STATE", "STEP", "AGE", "REASON"];

/** An operation as a table row. */
export function operationRow(operation: Operation): (string | number)[] {
  const step = operation.steps[operation.currentStep];
  const position = `${Math.min(operation.currentStep + 1, operation.steps.length)}/${operation.steps.length}`;
  return [
    operation.operationId,
    operation.regionId,
    operation.kind,
    operation.origin,
    operation.state,
    operation.state === "running" && step !== undefined ? `${position} ${stepKindName(step.kind)}` : position,
    durationText(operation.ageMs),
    [operation.reason, operation.message].filter((text) => text !== "").join("; "),
  ];
}

export interface OperationsOptions {
  readonly all?: boolean;
  readonly region?: string;
  readonly limit?: string;
}

/** `operations`: those under way; `--all`: the finished ones that PD remembers too. */
export async function operations(context: CommandContext, options: OperationsOptions): Promise<void> {
  const admin = await context.admin();
  const list = await admin.operations({
    includeFinished: options.all === true,
    regionId: optionalNumber(options.region, "--region"),
    ...(options.limit === undefined ? {} : { limit: wholeNumber(options.limit, "--limit") }),
  });
  await print(context, list.map(operationJson), OPERATION_HEADERS, list.map(operationRow));
}
