/**
 * `recover`: shows the plan of a forced recovery, asks, runs it, and waits for PD to add replicas. A recovery can lose
 * acknowledged writes, and bans the lost stores for good. So it is given the confirmed plan, and refuses to do more.
 * With `--yes`, a store counts as lost only if `--lost` names it or its disk is known to be gone.
 */
import type { Command } from "commander";
import { RheaError, keyText, renderTable, shellLine, toLatin1 } from "@rhea/common";
import { keyspaceAt, storeStateName, type Admin, type RecoveredRegion, type RecoveryPlan } from "@rhea/client";
import { startProgress } from "../diagnostics.js";
import { jsonBytes, write } from "../output.js";
import { explicitFlags } from "./explicit-flags.js";
import { isTransient, printText, requireConfirmation, wholeNumber, type CommandContext } from "./context.js";
import { durationMs } from "./duration.js";

const POLL_MS = 250;
const SHOWN_REGIONS = 50;

export interface RecoverOptions {
  readonly lost?: string;
  readonly fromCopies?: boolean;
  readonly dryRun?: boolean;
  readonly abort?: boolean;
  readonly yes?: boolean;
  readonly revisionMargin?: string;
  readonly sequenceMargin?: string;
  readonly wait: string;
}

/** Throws CANCELLED without confirmation, and DEADLINE_EXCEEDED if replication takes longer than `--wait`. */
export async function recover(context: CommandContext, flags: RecoverOptions, command: Command): Promise<void> {
  if (flags.abort === true) return abort(context, command);
  const { cli, output } = context;
  const waitMs = durationMs(flags.wait, "--wait", { minMs: 0 });
  const options = parseOptions(flags);
  const admin = await context.admin();
  const plan = await admin.planRecovery(options);
  if (!plan.isNeeded || flags.dryRun === true)
    return printText(context, { ...toJson(plan), recovered: false }, describe(plan));
  if (output === "table") await write(cli.stdout, describe(plan));
  else if (flags.yes !== true) await write(cli.stderr, describe(plan));
  if (flags.yes === true && flags.lost === undefined) await requireDisksGone(context, plan, command);
  if (flags.yes !== true) await requireConfirmation(cli, 'Type "recover" to continue: ', "recover");
  const lost = plan.stores.filter(({ state }) => state === "lost").map(({ storeId }) => storeId);
  const progress = startProgress(context);
  progress.show("recovering; if this is interrupted, run it again");
  const done = await admin
    .recover({ ...options, lost, fromCopies: plan.resetsAll, confirmed: plan })
    .finally(() => progress.clear());
  if (!done.isNeeded) return printText(context, { ...toJson(done), recovered: false }, describe(done));
  const health = waitMs === 0 ? "PD is adding replicas" : await untilReplicated(context, waitMs);
  await printText(context, { ...toJson(done), recovered: true, health }, `Recovered: ${health}.\n`);
}

/** A store is also unreachable while it replays its log, so that alone does not prove it lost. */
async function requireDisksGone({ cli }: CommandContext, plan: RecoveryPlan, command: Command): Promise<void> {
  const lost = plan.stores.filter(({ state }) => state === "lost");
  const unconfirmed = [];
  for (const { name, isDiskLost } of lost)
    if (!isDiskLost && (await cli.isVolumeGone?.(name)) !== true) unconfirmed.push(name);
  if (unconfirmed.length === 0) return;
  const given = cli.commandLine ?? ["rheactl", ...explicitFlags(command.parent), "recover", ...explicitFlags(command)];
  throw new RheaError(
    "OPERATION_REFUSED",
    `cannot recover: these stores do not answer, but may still have their data: ${unconfirmed.join(", ")}; wait for them to start, ` +
      `or if they are permanently lost, run: ${shellLine([...given, `--lost=${lost.map(({ name }) => name).join()}`])}`,
  );
}

async function abort(context: CommandContext, command: Command): Promise<void> {
  const other = explicitFlags(command).find((flag) => flag !== "--abort" && flag !== "--yes");
  if (other !== undefined) throw new RheaError("INVALID_ARGUMENT", `--abort cannot be combined with ${other}`);
  const result = await (await context.admin()).abortRecovery();
  const [aborted, unreachable] = [result.aborted.join(", "), result.unreachable.join(", ")];
  const outcome =
    aborted === "" ? "No store that answers is in recovery mode.\n" : `Aborted. Leaving recovery mode: ${aborted}.\n`;
  const advice = unreachable && `No answer from ${unreachable}. If one returns in recovery mode, run this again.\n`;
  await printText(context, result, outcome + advice);
}

/**
 * Throws INVALID_ARGUMENT. `kubectl rhea recover` also calls it before it deletes PD's volumes, so checks of new flags
 * belong here.
 */
export function parseOptions(flags: RecoverOptions) {
  const margin = (text: string | undefined, flag: string, min: number) =>
    text === undefined ? undefined : wholeNumber(text, flag, min);
  const lost = flags.lost?.split(",").map((name) => name.trim());
  if (lost?.includes("") === true)
    throw new RheaError(
      "INVALID_ARGUMENT",
      `--lost: ${JSON.stringify(flags.lost)} given, expected store names or ids with commas between them`,
    );
  return {
    lost,
    fromCopies: flags.fromCopies,
    revisionMargin: margin(flags.revisionMargin, "--revision-margin", 1),
    sequenceMargin: margin(flags.sequenceMargin, "--sequence-margin", 0),
  };
}

function toJson(plan: RecoveryPlan) {
  const regions = plan.regions.map(({ startKey, endKey, ...region }) => ({
    ...region,
    ...jsonBytes("startKey", Buffer.from(startKey), false),
    ...jsonBytes("endKey", Buffer.from(endKey), false),
  }));
  return { ...plan, regions };
}

function describe(plan: RecoveryPlan): string {
  const { stores, regions } = plan;
  const lost = stores.flatMap(({ name, state }) => (state === "lost" ? name : [])).join(", ");
  const unverified = stores
    .flatMap(({ name, state }) => (state === "stale" || state === "waiting" ? name : []))
    .join(", ");
  const lines = plan.isNeeded
    ? [
        renderTable(
          ["ID", "STORE", "STATE"],
          stores.map(({ storeId, name, state }) => [storeId, name, state]),
        ),
        ...(regions.length > 0 ? describeResets(plan) : ["Every region has a quorum, so none is reset."]),
        lost &&
          `Lost stores can never return: ${lost}. Stop them permanently first. The operator deletes their volumes once all regions are fully replicated.`,
        plan.rebuildsPd && "PD's records are rebuilt. Reapply users, settings and labels that were set by hand.",
        "All stores stop serving until the recovery has finished.",
      ]
    : [
        "Every region has a quorum: there is nothing to recover.",
        lost && `Down: ${lost}. To replace a store without losing writes, use rheactl drain.`,
        unverified && `Stale or not yet verified, but not needed for a quorum: ${unverified}.`,
        "If the volumes are copies of a running cluster, add --from-copies to raise the counters.",
      ];
  return `${lines.filter(Boolean).join("\n")}\n`;
}

function describeResets({ regions, stores, regionCount, resetsAll, ...margins }: RecoveryPlan): string[] {
  const rows = regions
    .slice(0, SHOWN_REGIONS)
    .map((region) => [
      region.regionId,
      rangeText(region),
      `${region.survivingVoters} of ${region.voters}`,
      stores.find(({ storeId }) => storeId === region.keptStoreId)?.name ?? "",
      region.lastIndex,
      region.lastWriteMs === 0 ? "-" : new Date(region.lastWriteMs).toISOString(),
    ]);
  return [
    resetsAll
      ? "Disks may be stale, so every region is reset to its newest replica:"
      : `Regions without a quorum (${regions.length} of ${regionCount}):`,
    renderTable(["REGION", "KEYS", "VOTERS LEFT", "KEPT ON", "LAST INDEX", "KEPT UNTIL AT LEAST"], rows),
    ...(regions.length > rows.length ? [`${regions.length - rows.length} more are listed by --dry-run -o json.`] : []),
    "Later writes may be lost, even if they were acknowledged. An old time can also mean that the region was idle or down.",
    "Transactions across regions may be left partly applied: check the data that they keep consistent.",
    "Locks may be granted twice, and revoked access may return: repeat recent revocations and password changes.",
    `In these regions, revisions rise by at least ${margins.revisionMargin} and sequences by at least ${margins.sequenceMargin}. Watches must start again.`,
    "Take a new backup afterwards. Restoring an older one needs margins above these, or numbers may repeat.",
  ];
}

function rangeText({ startKey, endKey }: RecoveredRegion): string {
  const keyspace = keyspaceAt(toLatin1(startKey), toLatin1(endKey));
  return keyspace === undefined
    ? `${keyText(startKey) || "(start)"} .. ${keyText(endKey) || "(end)"}`
    : `keyspace ${keyspace}`;
}

/** Returns the final state in words. */
async function untilReplicated(context: CommandContext, waitMs: number): Promise<string> {
  const { cli } = context;
  const progress = startProgress(context);
  try {
    for (const untilMs = cli.now() + waitMs; ;) {
      const { isFinal, text } = await healthOf(await context.admin()).catch((thrown: unknown) => {
        const error = RheaError.from(thrown);
        if (!isTransient(error)) throw error;
        return { isFinal: false, text: error.message };
      });
      if (isFinal) return (await cli.untilReady?.(untilMs - cli.now())) ?? text;
      if (cli.now() >= untilMs)
        throw new RheaError(
          "DEADLINE_EXCEEDED",
          `the recovery is done, but --wait has passed: ${text}; see rheactl regions`,
        );
      progress.show(text);
      await cli.sleep(POLL_MS);
    }
  } finally {
    progress.clear();
  }
}

async function healthOf(admin: Admin): Promise<{ isFinal: boolean; text: string }> {
  const regions = [];
  let startKey: Uint8Array = new Uint8Array();
  do {
    const { routes, health } = await admin.regions({ startKey, withHealth: true });
    for (const route of routes.length === 0 ? [undefined] : routes) {
      if (!route?.region || route.leader === null || Buffer.compare(route.region.startKey, startKey) !== 0)
        return { isFinal: false, text: "waiting for all regions to report a leader" };
      startKey = route.region.endKey;
    }
    regions.push(...health);
  } while (startKey.length > 0);
  const healthy = regions.filter(({ fullyReplicated }) => fullyReplicated).length;
  if (healthy === regions.length) return { isFinal: true, text: "all regions are fully replicated" };
  const { config } = await admin.clusterInfo();
  const usable = (await admin.stores()).filter(
    ({ store }) => store !== null && storeStateName(store.state) !== "draining",
  );
  const missing = (config?.replicas ?? 0) - usable.length;
  const blocker = [
    missing > 0 && `add ${missing} empty ${missing === 1 ? "store" : "stores"} (the operator does that itself)`,
    config?.schedulingPaused === true && "resume scheduling",
    ...regions.map(({ isolationProblem }) => isolationProblem),
  ].find(Boolean);
  if (typeof blocker === "string") return { isFinal: true, text: `all regions serve, but lack replicas: ${blocker}` };
  return { isFinal: false, text: `${healthy} of ${regions.length} regions are fully replicated` };
}
