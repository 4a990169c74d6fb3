/**
 * `keyspace cutover`: stops an etcd's writes and opens the keyspace that follows it, or undoes a failed attempt.
 *
 * The two sides never both take writes. A cutover records its ID in the keyspace, then fences etcd with an alarm that
 * carries this ID, and only then opens the keyspace. Only the recorded ID can open it. All state is in the keyspace and
 * etcd's alarms, so `--undo` also works after this process was killed.
 */
import { RheaError } from "@rhea/common";
import { stopIfInterrupted } from "@rhea/etcd/files";
import { KeyspaceState, type KeyspaceInfo } from "@rhea/proto";
import { interruptible, print, type CommandContext } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { startProgress, warn } from "../diagnostics.js";
import { ClientCheck, VIA_WAIT_MS, type ClientOptions } from "./client-check.js";
import { CutoverAttempt } from "./cutover-attempt.js";
import { EtcdClient, type FromOptions } from "./etcd-client.js";
import { AUTH_BYPASS_REMEDY, authBypassOf, liftFence, listFences, newCutoverId, requireNoOtherAlarm } from "./fence.js";
import { isFollowing, requireSource, type Migration } from "./follower.js";
import { readPasswords, type AuthOptions } from "./load-auth.js";
import { existing, recordOf } from "./manage.js";
import { warnOfV2 } from "./source-warnings.js";
import { runSwitch } from "./switch-command.js";

interface CutoverOptions extends FromOptions, AuthOptions, ClientOptions {
  readonly switch?: string;
  readonly switchTimeout?: string;
  readonly undo?: boolean;
  readonly allowAuthBypass?: boolean;
}

const SWITCH_TIMEOUT = { minMs: 1, maxMs: 3_600_000 } as const;

export async function cutover(context: CommandContext, name: string, options: CutoverOptions): Promise<void> {
  checkFlags(options);
  const { keyspaces } = await context.admin();
  const info = await existing(keyspaces, name);
  if (!isFollowing(info)) {
    const why =
      info.state === KeyspaceState.KEYSPACE_SERVING
        ? "serves already, and may have writes that etcd lacks: to go back, restore its snapshot in etcd"
        : "follows no etcd: see rheactl keyspace import --follow";
    throw new RheaError("OPERATION_REFUSED", `keyspace ${name} ${why}`);
  }
  const [etcd, progress] = [new EtcdClient(context, options), startProgress(context)];
  try {
    const isAuthEnabled = await etcd.logIn();
    await requireSource(etcd, info);
    if (options.undo === true) {
      await print(context, { name, undone: true }, ["RESULT"], [[await undo({ etcd, keyspaces }, info)]]);
      warn(context, "if a --switch command has run, switch the clients back now, before their leases expire");
      return;
    }
    await requireNoOtherAlarm(etcd, info);
    await warnOfV2(etcd, progress);
    const bypass = isAuthEnabled ? await authBypassOf(etcd, context.cli) : undefined;
    if (bypass !== undefined && options.allowAuthBypass !== true)
      throw new RheaError("OPERATION_REFUSED", `nothing was changed, because ${bypass}: ${AUTH_BYPASS_REMEDY}`);
    if (bypass !== undefined)
      progress.warn(
        `${bypass}: stop or restart every member right after the cutover, and review the users if it is undone`,
      );
    if (options.switch !== undefined && options.via === undefined)
      progress.warn("without --via, nothing checks that the --switch command has moved the clients");
    const { opened, revision, pauseMs } = await interruptible(context.cli, async ({ signal }) => {
      const migration = { context, etcd, keyspaces, progress, signal };
      const clients = new ClientCheck(migration, info, options);
      return runAttempt(migration, info, clients, options).finally(() => clients.close());
    }).finally(() => progress.clear());
    if (options.switch === undefined)
      warn(context, "move the clients now: etcd still serves reads and renews leases, which the keyspace does not see");
    const text = `keyspace ${name} serves ${opened.keys} keys and ${opened.leases} leases at revision ${revision}; writes paused for ${pauseMs} ms`;
    await print(context, { keyspace: recordOf(opened), sourceRevision: revision, pauseMs }, ["RESULT"], [[text]]);
  } finally {
    etcd.close();
  }
}

function checkFlags(options: CutoverOptions): void {
  const invalid = (why: string) => new RheaError("INVALID_ARGUMENT", why);
  if (options.switch?.trim() === "") throw invalid("--switch is empty");
  if (options.switchTimeout !== undefined && options.switch === undefined)
    throw invalid("--switch-timeout needs --switch");
  if (options.via !== undefined && options.switch === undefined) throw invalid("--via needs --switch");
  const credential = options.toCacert ?? options.toCert ?? options.toKey ?? options.toUser;
  if (credential !== undefined && (options.to ?? options.via) === undefined)
    throw invalid("--to-cacert, --to-cert, --to-key and --to-user need --to or --via");
  if (options.undo === true && options.allowAuthBypass === true) throw invalid("--undo takes no --allow-auth-bypass");
  if (options.undo === true && options.to !== undefined) throw invalid("--undo takes no --to");
  if (options.undo === true && (options.switch ?? options.passwordsFile ?? options.withoutAuth) !== undefined)
    throw invalid("--undo takes no --switch, --passwords-file or --without-auth");
}

async function runAttempt(migration: Migration, info: KeyspaceInfo, clients: ClientCheck, options: CutoverOptions) {
  const { context, etcd, keyspaces, progress, signal } = migration;
  const passwords = readPasswords(context.cli.cwd, options);
  const switchTimeoutMs = durationMs(options.switchTimeout ?? "1m", "--switch-timeout", SWITCH_TIMEOUT);
  const cutoverId = newCutoverId(info);
  const keyspace = { ...(await keyspaces.setCutover(info, cutoverId)), cutoverId };
  const attempt = new CutoverAttempt(migration, keyspace);
  let [hasSwitched, isOpening] = [false, false];
  try {
    await attempt.prepare(passwords, options, clients);
    await clients.connectVia();
    stopIfInterrupted(signal);
    progress.clear();
    const startMs = context.cli.now();
    const revision = await attempt.fence();
    attempt.close();
    stopIfInterrupted(signal);
    if (options.switch !== undefined) {
      hasSwitched = true;
      const endMs = context.cli.now() + switchTimeoutMs;
      await runSwitch(options.switch, context.cli.cwd, switchTimeoutMs, signal);
      await clients.requireSwitched(options.switchTimeout === undefined ? VIA_WAIT_MS : endMs - context.cli.now());
      await attempt.recheck(revision);
      stopIfInterrupted(signal);
    }
    isOpening = true;
    const opened = await keyspaces.open(keyspace, revision);
    return { opened, revision, pauseMs: Math.round(context.cli.now() - startMs) };
  } catch (cause) {
    attempt.close();
    let outcome = "etcd may refuse writes";
    try {
      // Until this attempt asks the keyspace to open, lifting its own fence is safe even if Rhea is unreachable.
      if (!isOpening) {
        await liftFence(etcd, cutoverId);
        outcome = "this cutover's alarm on etcd is lifted";
      }
      outcome = await undo(migration, info);
      if (hasSwitched) outcome += ": switch the clients back";
    } catch (thrown) {
      const advice = `unless rheactl keyspace list shows that ${info.name} serves, run rheactl keyspace cutover --undo`;
      outcome += `, and undoing the rest failed (${RheaError.from(thrown).message}): ${advice} and keep the clients on etcd`;
    }
    const { code, message } = RheaError.from(cause);
    throw new RheaError(code, `${message}; ${outcome}`, { cause });
  }
}

/**
 * The order keeps the two sides from both taking writes: a listed fence belongs to a cutover that has begun, so once
 * the keyspace has dropped its cutover, none of them can open it. Resolves to a description of the result.
 */
async function undo({ etcd, keyspaces }: Pick<Migration, "etcd" | "keyspaces">, info: KeyspaceInfo): Promise<string> {
  const { own, hasOthers } = await listFences(etcd, info);
  await keyspaces.setCutover(info, undefined);
  for (const cutoverId of own) await liftFence(etcd, cutoverId);
  return `the cutover is undone, and etcd ${hasOthers ? "still has another CORRUPT alarm" : "takes writes"}`;
}
