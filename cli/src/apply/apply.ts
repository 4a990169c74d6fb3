/**
 * `diff -f` and `apply -f`: compare RheaData documents with the cluster, or write each in one transaction. A RheaData
 * declares the keys under a prefix. Documents are independent: if one is refused, the others are still written, and the
 * command fails at the end.
 */
import { buffer } from "node:stream/consumers";
import { RheaError, keyText } from "@rhea/common";
import { nodeClock, nodeRng } from "@rhea/common/env-node";
import { dataDocuments, readManifests, type DataDocument, type DataRuleViolations } from "@rhea/resources";
import {
  CLI_MANAGER,
  RuleChecker,
  declarationOf,
  describePlan,
  describeViolations,
  previewData,
  syncData,
  type Change,
  type DataPlan,
  type DataStore,
  type DesiredData,
  type Refusal,
} from "@rhea/resources/data";
import { readManifestFiles } from "@rhea/resources/env-node";
import { ExitStatus } from "../command-line.js";
import { printText, type CommandContext } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { jsonBytes } from "../output.js";
import { changeLines } from "../preview/change-lines.js";
import { openStore, type StoreOptions } from "./stores.js";

/** Bounds the check of existing keys to 100,000 of them, 160 MiB, or four seconds of work. */
const AUDIT_STEPS = 20;

export interface Options extends StoreOptions {
  readonly file: readonly string[];
  readonly recursive?: boolean;
  readonly delete?: boolean;
  readonly force?: boolean;
  readonly exitCode?: boolean;
}

interface Job {
  readonly document: DataDocument;
  readonly desired: DesiredData;
  readonly store: DataStore;
  readonly checker: RuleChecker;
  result?: DataPlan | Refusal;
}

const hasChanges = ({ changes, policyChanges }: DataPlan) => changes.length + policyChanges.length > 0;

export async function diff(context: CommandContext, options: Options): Promise<void> {
  const render = (name: string, plan: DataPlan) =>
    hasChanges(plan)
      ? [`RheaData ${name}`, ...plan.policyChanges.map((change) => `~ ${change}`), ...plan.changes.flatMap(diffLines)]
      : [];
  const jobs = await runJobs(context, options, render, async (all) => {
    // Forced, so that it also previews an object that the operator manages.
    for (const job of all) job.result = await previewData(syncOptions(job, true));
  });
  const differs = jobs.some(({ result }) => result?.kind === "planned" && hasChanges(result));
  if (differs && options.exitCode === true) throw new ExitStatus(1);
}

export async function apply(context: CommandContext, options: Options): Promise<void> {
  const render = (name: string, plan: DataPlan) => [`RheaData ${name}: ${describePlan(plan)}`];
  await runJobs(context, options, render, async (all) => {
    // Retry while there is progress, because a document may need a key that a later one releases.
    for (let pending = all, before = Infinity; pending.length < before;) {
      for (const job of pending) job.result = await syncData(syncOptions(job, options.force));
      before = pending.length;
      pending = pending.filter(({ result }) => result?.kind === "refused");
    }
  });
}

function syncOptions({ document: { name, spec }, desired, store, checker }: Job, isForced: boolean | undefined) {
  return {
    store,
    checker,
    rng: nodeRng,
    applier: { name, prefix: spec.prefix, manager: CLI_MANAGER, isForced },
    loadDesired: () => desired,
  };
}

/** Finds the existing keys that break the rules, apart from those that the plan replaces or deletes. */
async function audit({ document, store, checker, result }: Job): Promise<void> {
  if (result?.kind !== "planned") return;
  const replaced = new Set(result.transaction?.writes.keys());
  for (let step = 0; step < AUDIT_STEPS; step++) {
    await checker.audit(store, document.spec.prefix, result.policy.rules, replaced);
    if (checker.violations?.partial !== true) return;
  }
}

/** Validates every document before `work` starts. Prints what was done even if it fails midway. */
async function runJobs(
  context: CommandContext,
  options: Options,
  render: (name: string, plan: DataPlan) => readonly string[],
  work: (jobs: readonly Job[]) => Promise<void>,
): Promise<readonly Job[]> {
  const jobs: Job[] = [];
  try {
    for (const document of await readDocuments(context, options))
      jobs.push({
        document,
        desired: desiredDataOf(document, options),
        store: await openStore(context, document, options),
        checker: new RuleChecker({ clock: nodeClock }),
      });
    await work(jobs);
    for (const job of jobs) await audit(job);
  } finally {
    for (const { store } of jobs) await store.close();
    const done = jobs.flatMap(({ document, result, checker: { violations } }) =>
      result?.kind === "planned" ? [{ document, plan: result, violations }] : [],
    );
    const lines = done.flatMap(({ document: { name }, plan, violations }) => [
      ...render(name, plan),
      ...(violations ? [`RheaData ${name}: ${describeViolations(violations)}`] : []),
    ]);
    if (done.length > 0)
      await printText(
        context,
        done.map(({ document, plan, violations }) => recordOf(document, plan, violations)),
        lines.map((line) => `${line}\n`).join(""),
      );
  }
  const refusals = jobs.flatMap(({ document, result }) =>
    result?.kind === "refused" ? [describeRefusal(document, result)] : [],
  );
  if (refusals.length > 0) throw new RheaError("OPERATION_REFUSED", refusals.join("\n"));
  return jobs;
}

async function readDocuments(context: CommandContext, options: Options): Promise<readonly DataDocument[]> {
  const { stdin, cwd } = context.cli;
  const piped = options.file.includes("-") ? await buffer(stdin) : undefined;
  const files = readManifestFiles(cwd, options.file, options.recursive === true, piped);
  const manifests = files.flatMap(({ name, content }) => readManifests(name, content));
  const documents = dataDocuments(manifests);
  if (documents.length === 0)
    throw new RheaError("INVALID_ARGUMENT", `no RheaData found in ${options.file.join(", ")}`);
  const skipped =
    manifests.length - documents.length - new Set(documents.flatMap(({ sources }) => sources).filter(Boolean)).size;
  if (skipped > 0)
    warn(context, `skipped ${skipped} of ${manifests.length} objects: only RheaData and their sources are used`);
  if (options.keyspaceDir !== undefined && documents.every(({ keyspace }) => keyspace === undefined))
    throw new RheaError("INVALID_ARGUMENT", "--keyspace-dir is given, but no RheaData has a keyspaceName");
  return documents;
}

function desiredDataOf(document: DataDocument, options: Options): DesiredData {
  if (options.delete === true) return { kind: "release", deletesKeys: document.spec.deletionPolicy === "Delete" };
  const desired = declarationOf(document.spec, document.sources);
  if (desired.kind === "apply") return desired;
  const advice = desired.reason === "SourceMissing" ? ": pass it with -f, in the same namespace" : "";
  throw new RheaError("INVALID_CONFIG", describeRefusal(document, desired) + advice);
}

function describeRefusal({ name }: DataDocument, { reason, message }: Refusal): string {
  return `RheaData ${name}: ${reason}: ${message}`;
}

function diffLines({ key, action, before, after }: Change): string[] {
  if (action === "adopt" || action === "release") return [`  ${keyText(Buffer.from(key))} (${action})`];
  return changeLines({
    key: Buffer.from(key),
    before: action === "create" ? undefined : (before ?? "hidden"),
    after: action === "delete" ? undefined : (after ?? "hidden"),
  });
}

function recordOf(
  { name, keyspace, spec }: DataDocument,
  plan: DataPlan,
  ruleViolations: DataRuleViolations | undefined,
) {
  const changes = plan.changes.map(({ key, action, before, after }) => ({
    key,
    action,
    ...(before && jsonBytes("before", before, false)),
    ...(after && jsonBytes("after", after, false)),
  }));
  return {
    name,
    keyspace,
    prefix: spec.prefix,
    keys: plan.keyCount,
    reportOnly: plan.isDrift && plan.transaction === undefined,
    changes,
    ...(plan.policyChanges.length > 0 && { policyChanges: plan.policyChanges }),
    ...(ruleViolations && { ruleViolations }),
  };
}
