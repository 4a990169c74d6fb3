/**
 * `keyspace cutover`: stops an etcd's writes and opens the keyspace that follows it, or undoes a failed attempt.
 *
 * The two sides never both take writes. A cutover records its ID in the keyspace, then fences etcd with an alarm that
 * carries this ID, and only then opens the keyspace. Only the recorded ID can open it. All state is in the keyspace and
 * etcd's alarms, so `--undo` also works after this process was killed.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { RheaError } from "@rhea/common";
import { stopIfInterrupted } from "@rhea/etcd/files";
import { KeyspaceState, type KeyspaceInfo } from "@rhea/proto";
import { interruptible, print, type CommandContext } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { startProgress, warn } from "../diagnostics.js";
import { CutoverAttempt } from "./cutover-attempt.js";
import { EtcdClient, type FromOptions } from "./etcd-client.js";
import { liftFence, listFences, newCutoverId, requireNoOtherAlarm } from "./fence.js";
import { isFollowing, requireSource, type Migration } from "./follower.js";
import { readPasswords, type AuthOptions } from "./load-auth.js";
import { replayLevelProblem } from "./load.js";
import { acceptsNoClient, existing, recordOf } from "./manage.js";

interface CutoverOptions extends FromOptions, AuthOptions {
  readonly switch?: string;
  readonly switchTimeout?: string;
  readonly undo?: boolean;
}

const SWITCH_TIMEOUT = { minMs: 1, maxMs: 3_600_000 } as const;

export async function cutover(context: CommandContext, name: string, options: CutoverOptions): Promise<void> {
  checkFlags(options);
  const problem = await replayLevelProblem(context, "a cutover");
  if (problem !== undefined) throw new RheaError("VERSION_UNSUPPORTED", problem);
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
    await etcd.logIn();
    await requireSource(etcd, info);
    if (options.undo === true) {
      await print(context, { name, undone: true }, ["RESULT"], [[await undo({ etcd, keyspaces }, info)]]);
      return;
    }
    await requireNoOtherAlarm(etcd, info);
    if (await acceptsNoClient(context, info)) {
      const advice = `run rheactl keyspace set ${name} with --client-ca or --password-login first`;
      throw new RheaError("OPERATION_REFUSED", `no client could connect to keyspace ${name}: ${advice}`);
    }
    const { opened, revision, pauseMs } = await interruptible(context.cli, ({ signal }) =>
      runAttempt({ context, etcd, keyspaces, progress, signal }, info, options),
    ).finally(() => progress.clear());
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
  if (options.undo === true && (options.switch ?? options.passwordsFile ?? options.withoutAuth) !== undefined)
    throw invalid("--undo takes no --switch, --passwords-file or --without-auth");
}

async function runAttempt(migration: Migration, info: KeyspaceInfo, options: CutoverOptions) {
  const { context, etcd, keyspaces, progress, signal } = migration;
  const passwords = readPasswords(context.cli.cwd, options);
  const switchTimeoutMs = durationMs(options.switchTimeout ?? "1m", "--switch-timeout", SWITCH_TIMEOUT);
  const cutoverId = newCutoverId(info);
  const keyspace = { ...(await keyspaces.setCutover(info, cutoverId)), cutoverId };
  const attempt = new CutoverAttempt(migration, keyspace);
  let [hasSwitched, isOpening] = [false, false];
  try {
    await attempt.prepare(passwords, options);
    stopIfInterrupted(signal);
    progress.clear();
    const startMs = context.cli.now();
    const revision = await attempt.fence();
    attempt.close();
    stopIfInterrupted(signal);
    if (options.switch !== undefined) {
      hasSwitched = true;
      await runSwitch(migration, options.switch, switchTimeoutMs);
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

/** Its output goes to standard error, which keeps the result parsable. */
async function runSwitch({ context, signal }: Migration, command: string, timeoutMs: number): Promise<void> {
  // In its own process group, so that a failure also kills its children, which could otherwise switch the clients after
  // the undo. If it succeeds, they keep running.
  const child = spawn(command, { cwd: context.cli.cwd, shell: true, detached: true, stdio: [0, 2, 2] });
  const timeout = AbortSignal.timeout(timeoutMs);
  try {
    await once(child, "exit", { signal: AbortSignal.any([signal, timeout]) });
    if (child.exitCode === 0) return;
    const end = child.exitCode ?? child.signalCode ?? "";
    throw new RheaError("OPERATION_REFUSED", `the --switch command ended with ${end}`);
  } catch (thrown) {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
    } catch {
      // All of its processes have ended.
    }
    stopIfInterrupted(signal);
    throw timeout.aborted
      ? new RheaError("DEADLINE_EXCEEDED", `the --switch command took over ${timeoutMs} ms`)
      : thrown;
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
