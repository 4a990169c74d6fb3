/**
 * Acquires, renews and releases a distributed lock (docs/internals/expiry-and-locks.md). An abandoned command may still
 * arrive at any time, so each carries its `claim`, the acquirer's attempt number, and cannot affect a later attempt.
 */
import { RheaError, prefixedLatin1 } from "@rhea/common";
import {
  CommandKind,
  LOCK_LIMITS,
  decodeLock,
  encodeLock,
  ownerOf,
  rulesAt,
  type Command,
  type LockCommand,
  type LockRecord,
} from "@rhea/proto";
import { LOCKS } from "../../format/keys.js";
import { checkKey } from "./checks.js";
import { NOT_APPLIED, applied, type Decision, type ApplyContext, type View } from "./decision.js";
import { writesNothing, type Writes } from "./writes.js";

/** The lock after a command; `refused`: as it was. `held` is undefined where the lock is free or its lease is over. */
type Outcome = (
  held: LockRecord | undefined,
  requested: LockCommand,
  context: ApplyContext,
) => LockRecord | "released" | "refused";

const lockKey = ({ key }: Command): string => prefixedLatin1(LOCKS, key);
const readSet = (command: Command): readonly string[] => [lockKey(command)];
const isOwn = (held: LockRecord, requested: LockCommand): boolean =>
  Buffer.compare(held.acquirer, requested.acquirer) === 0;

function leaseOf({ leaseMs }: LockCommand, { featureLevel = 0 }: ApplyContext, held?: LockRecord): number | undefined {
  return rulesAt(featureLevel).recordsLeaseLength ? Math.max(leaseMs, held?.leaseMs ?? 0) : held?.leaseMs;
}

/** An acquirer that retries has missed or abandoned its earlier grant, so it gets a new one. */
const take: Outcome = (held, requested, apply) => {
  if (held !== undefined && !(isOwn(held, requested) && held.claim < requested.claim)) return "refused";
  const { acquirer, claim, context } = requested;
  const [endsAt, leaseMs] = [apply.timestamp + requested.leaseMs, leaseOf(requested, apply)];
  // The response has no field for the token: the client takes the result's revision, so the two must be equal.
  return { acquirer, claim, context, fencingToken: apply.revision, endsAt, leaseMs };
};

const renew: Outcome = (held, requested, apply) => {
  if (held === undefined || !isOwn(held, requested) || held.claim !== requested.claim) return "refused";
  const endsAt = Math.max(held.endsAt, apply.timestamp + requested.leaseMs);
  return { ...held, endsAt, leaseMs: leaseOf(requested, apply, held) };
};

/** Also releases earlier claims, because an acquirer that gives up does not know which one was granted. */
const release: Outcome = (held, requested) =>
  held !== undefined && isOwn(held, requested) && held.claim <= requested.claim ? "released" : "refused";

/**
 * What is wrong with the form of a command, if anything. Apply checks this too, so changing a limit needs a feature
 * level.
 */
function findProblem(kind: CommandKind, { acquirer, claim, leaseMs, context }: LockCommand): string | undefined {
  const { acquirerBytes, minLeaseMs, maxLeaseMs, contextBytes } = LOCK_LIMITS;
  if (acquirer.length !== acquirerBytes) return `an acquirer of ${acquirer.length} bytes instead of ${acquirerBytes}`;
  if (!Number.isSafeInteger(claim) || claim < 1) return `claim ${claim}; claims count from 1`;
  if (context.length > contextBytes) return `a context of ${context.length} bytes; at most ${contextBytes} are allowed`;
  if (kind === CommandKind.CMD_UNLOCK || (leaseMs >= minLeaseMs && leaseMs <= maxLeaseMs)) return undefined;
  return `a lease of ${leaseMs} ms; ${minLeaseMs} to ${maxLeaseMs} are allowed`;
}

function check({ kind, key, lock }: Command): void {
  checkKey(key);
  const problem = lock === null ? "no acquirer" : findProblem(kind, lock);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `a lock command has ${problem}`);
}

function ruleFor(outcome: Outcome, grows: boolean, conflicts: "lock" | "none", writes: Writes) {
  const decide = (view: View, command: Command, context: ApplyContext): Decision => {
    if (command.lock === null || findProblem(command.kind, command.lock) !== undefined) return NOT_APPLIED;
    const key = lockKey(command);
    const stored = view(key);
    const held = stored && decodeLock(stored);
    const next = outcome(held, command.lock, context);
    if (next === "released") return applied([{ key, value: undefined }]);
    if (next !== "refused") return applied([{ key, value: encodeLock(next), expiresAt: next.endsAt }]);
    return { result: { applied: false, lockOwner: held && ownerOf(held, context.timestamp) }, changes: [] };
  };
  return { from: "client", keys: "key", conflicts, grows, writes, check, readSet, decide } as const;
}

function breakLock(view: View, command: Command, { timestamp }: ApplyContext): Decision {
  const key = lockKey(command);
  const stored = view(key);
  if (stored === undefined) return NOT_APPLIED;
  const lockOwner = ownerOf(decodeLock(stored), timestamp);
  const isMeant = command.ifRevision === null || command.ifRevision === lockOwner.fencingToken;
  return { result: { applied: isMeant, lockOwner }, changes: isMeant ? [{ key, value: undefined }] : [] };
}

/** Frees a lock without its acquirer's secret. */
export const BREAK_LOCK_RULE = {
  from: "admin",
  keys: "key",
  conflicts: "lock",
  grows: false,
  writes: writesNothing,
  check: ({ key }: Command) => checkKey(key),
  readSet,
  decide: breakLock,
} as const;

/** The rules for an acquirer's commands in `table.ts`. */
export const LOCK_RULES = {
  [CommandKind.CMD_LOCK]: ruleFor(take, true, "lock", ({ key }) => [{ kind: "lock", key }]),
  [CommandKind.CMD_KEEP_LEASE]: ruleFor(renew, true, "none", writesNothing),
  [CommandKind.CMD_UNLOCK]: ruleFor(release, false, "lock", writesNothing),
};
