/** CMD_RENEW: extends a key's TTL, and keeps its value and version (docs/internals/expiry-and-locks.md). */
import { RheaError, prefixedLatin1, type ErrorCode } from "@rhea/common";
import { CommandKind, type Command } from "@rhea/proto";
import { DATA } from "../../format/keys.js";
import { SAMPLE_BYTES, type KeySample } from "../../overlay/key-sample.js";
import { checkKey } from "./checks.js";
import { NOT_APPLIED, applied, type ApplyContext, type Decision, type View } from "./decision.js";
import type { Write } from "./writes.js";

const dataKey = ({ key }: Command): string => prefixedLatin1(DATA, key);

/** Sessions keep results, so the wording is replicated state: changing it takes a feature level. */
const refused = (code: ErrorCode, message: string): Decision => ({ result: { error: { code, message } }, changes: [] });

function check({ key, ttlMs }: Command): void {
  checkKey(key);
  if (ttlMs === 0) throw new RheaError("INVALID_ARGUMENT", "renew without a TTL");
}

function decide(view: View, command: Command, context: ApplyContext): Decision {
  const key = dataKey(command);
  const value = view(key);
  if (value === undefined) return NOT_APPLIED;
  const [revision, expiry] = [context.revisionOf?.(key), context.expiryOf?.(key)];
  if (command.ifRevision !== null && command.ifRevision !== revision)
    return refused("CONDITION_FAILED", "renew: the key has another version, so its TTL was not extended");
  if (expiry === undefined) return refused("INVALID_ARGUMENT", "renew: the key has no TTL: write it with one first");
  // Never shortened, because an abandoned renewal may arrive after a later write.
  const expiresAt = Math.max(expiry, context.timestamp + command.ttlMs);
  return { ...applied([{ key, value, expiresAt, revision }]), copiedBytes: value.length };
}

/** The rule for CMD_RENEW in `table.ts`. */
export const RENEW_RULE = {
  from: "client",
  keys: "key",
  conflicts: "ttl",
  grows: true,
  ttl: "extends",
  copies: true,
  writes: ({ key }: Command): Write[] => [{ kind: "renew", key }],
  check,
  readSet: (command: Command) => [dataKey(command)],
  decide,
} as const;

/** Whether the command renews a lock or a key. */
export const isRenewal = ({ kind }: Command): boolean =>
  kind === CommandKind.CMD_KEEP_LEASE || kind === CommandKind.CMD_RENEW;

/** A renewal rewrites its row, so only that of a small row is exempt from the limits on written bytes. */
export function isSmallRenewal(command: Command, sample: Pick<KeySample, "bytesOf">): boolean {
  if (command.kind === CommandKind.CMD_RENEW) return sample.bytesOf(dataKey(command)) <= SAMPLE_BYTES;
  return isRenewal(command);
}
