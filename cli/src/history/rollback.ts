/** `rheactl rollback`: shows how a key or a prefix differs from an earlier state, asks, and returns to it. */
import type { RheaClient, Rollback, RollbackChange } from "@rhea/client";
import { RheaError, shellLine } from "@rhea/common";
import { dataOwners } from "@rhea/resources/data";
import { printText, requireConfirmation, type CommandContext } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { write } from "../output.js";
import { changeLines, changeRecord, type ShownChange } from "../preview/change-lines.js";
import { policyRefusal } from "../preview/refusals.js";
import { withoutSecrets } from "../preview/secrets.js";
import { pastTime, subjectOf, type Subject } from "./arguments.js";

interface Flags {
  readonly prefix?: string;
  readonly at?: string;
  readonly before?: string;
  readonly to?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

function timeOf({ at, before }: Flags): Date | undefined {
  if (before !== undefined) return new Date(pastTime(before, "--before").getTime() - 1);
  return at === undefined ? undefined : pastTime(at, "--at");
}

/**
 * A rollback that is too large names the restore that can do it. No other refusal does, because a restore would bring a
 * purged value back, or replace the keys that a mistyped prefix covers.
 */
function withRestoreAdvice(thrown: unknown, { key, prefix }: Subject, at: Date | undefined): RheaError {
  const cause = RheaError.from(thrown);
  if (cause.code !== "BATCH_TOO_LARGE") return cause;
  const scope = key === undefined ? ["--prefix", prefix] : ["--key", key];
  const line = shellLine([
    "rheactl",
    "restore",
    "--from",
    "BACKUP",
    ...scope,
    "--at",
    at?.toISOString() ?? "TIME",
    "--replace",
  ]);
  const advice = `Roll back ${key === undefined ? "narrower prefixes" : "to another version"}, or have an administrator run: ${line}`;
  return new RheaError(cause.code, `${cause.message}. ${advice}`, { cause });
}

function shownChange({ key, before, after, ttlMs }: RollbackChange): ShownChange {
  const withoutTtl = before && after?.equals(before) ? "no longer expires" : undefined;
  return { key, before, after, note: ttlMs === undefined ? withoutTtl : `expires in ${ttlMs}ms` };
}

/** Git decides the values of declared keys, so only a rollback that names such a key writes it. */
async function withoutDeclaredKeys(
  context: CommandContext,
  client: RheaClient,
  plan: Rollback,
  isPrefix: boolean,
): Promise<Rollback> {
  const keys = plan.changes.map(({ key }) => key.toString());
  const owners = await dataOwners(client, keys);
  for (const [owner, [first, ...others]] of Map.groupBy(keys, (_, at) => owners[at])) {
    if (owner === undefined) continue;
    const named = JSON.stringify(first) + (others.length > 0 ? ` and ${others.length} more of these keys` : "");
    const effect = isPrefix
      ? "which this rollback leaves alone"
      : "and unless its driftPolicy is Report, it puts its own value back or refuses this";
    warn(context, `RheaData ${owner} declares ${named}, ${effect}: revert its document in git instead`);
  }
  return isPrefix ? plan.filter((_, at) => owners[at] === undefined) : plan;
}

export async function rollback(context: CommandContext, key: string | undefined, flags: Flags): Promise<void> {
  const [subject, at] = [subjectOf("rollback", key, flags.prefix), timeOf(flags)];
  if (subject.prefix !== undefined && at === undefined)
    throw new RheaError("INVALID_ARGUMENT", "rollback: --prefix needs --at or --before; see rheactl history --prefix");
  const client = await context.client();
  const advise = (error: unknown): never => {
    throw withRestoreAdvice(error, subject, at);
  };
  const whole = await client.planRollback({ ...subject, at, to: flags.to }).catch(advise);
  const plan = await withoutDeclaredKeys(context, client, whole, subject.prefix !== undefined);
  const { length } = plan.changes;
  const what = `${length} ${length === 1 ? "key" : "keys"}${at === undefined ? "" : ` to ${at.toISOString()}`}`;
  const [isApplied, { stdout, stderr }] = [length > 0 && flags.dryRun !== true, context.cli];
  const isAsking = isApplied && flags.yes !== true;
  const [shown, refusal] = await Promise.all([
    withoutSecrets(client, plan.changes.map(shownChange)),
    policyRefusal(client, plan.changes),
  ]);
  const preview = shown.flatMap(changeLines).map((line) => `${line}\n`);
  if (context.output === "table" || isAsking)
    await write(context.output === "table" ? stdout : stderr, preview.join(""));
  if (refusal !== undefined) throw refusal;
  if (isAsking) await requireConfirmation(context.cli, `Type yes to roll back ${what}: `, "yes");
  if (isApplied) await plan.commit().catch(advise);
  const changes = shown.map((change, index) => ({ ...changeRecord(change), ttlMs: plan.changes[index]?.ttlMs }));
  const summary =
    length === 0
      ? `nothing${whole.changes.length > 0 ? " else" : ""} differs from that state`
      : `${isApplied ? "rolled" : "would roll"} back ${what}`;
  await printText(context, { applied: isApplied, at: at?.toISOString(), changes }, `${summary}\n`);
}
