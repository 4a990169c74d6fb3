/**
 * Responses to retried commands that were already applied, and to commands that cannot be deduplicated.
 *
 * A user's watermark is a time above the `issuedAt` of all commands in its evicted sessions. An older command without a
 * session may have been applied, so it gets SESSION_EXPIRED instead of running again. The error's `issueAt` tells the
 * client a time that this region accepts.
 */
import { RheaError, fromLatin1 } from "@rhea/common";
import { isPackOfPuts, type Command } from "@rhea/proto";
import { REPEATED } from "../sessions/idempotency-keys.js";
import type { SessionLookup } from "../sessions/session-table.js";
import type { RegionView } from "./view.js";

/** How far a client's clock may be ahead. Its sessions are retained that much longer. */
const MAX_AHEAD_MS = 86_400_000;

/** The first result of a repeated command, or why there is none. */
export function responseToDuplicate(
  region: RegionView,
  command: Command,
  user: number,
  known: Exclude<SessionLookup, { kind: "new" }>,
): Uint8Array | RheaError {
  if (command.idempotency !== null || known.kind === "reused") return responseToKey(region, command, user, known);
  switch (known.kind) {
    case "duplicate":
      return fromLatin1(known.result);
    case "applied":
      return (
        region.context.largeResults.get(command, user) ??
        expired(region, command, "was applied, but its result was too large to keep")
      );
    case "acknowledged":
      return expired(region, command, "was abandoned by its client; its outcome is unknown");
    case "divided":
      return expired(region, command, "was divided between regions that have merged since; its outcome is unknown");
    case "expired":
      return expired(
        region,
        command,
        "is too old to be deduplicated; its outcome is unknown",
        timeToIssueAt(region, user),
      );
  }
}

/**
 * The response to a command that this replica knows to be applied, without the log. Undefined for any other, whose fate
 * only the log decides.
 */
export function responseIfApplied(
  region: RegionView,
  command: Command,
  user: number,
): Uint8Array | RheaError | undefined {
  if (command.clientId.length === 0 || command.txn !== null || isPackOfPuts(command)) return undefined;
  const known = region.sessions.lookup(command, user);
  const isApplied = known.kind === "duplicate" || known.kind === "applied";
  return isApplied ? responseToDuplicate(region, command, user, known) : undefined;
}

function responseToKey(
  { context }: RegionView,
  command: Command,
  user: number,
  known: SessionLookup,
): Uint8Array | RheaError {
  const gone = (why: string): RheaError =>
    new RheaError("IDEMPOTENCY_KEY_EXPIRED", why, { details: { maybeApplied: true } });
  switch (known.kind) {
    case "duplicate":
      return Buffer.concat([fromLatin1(known.result), REPEATED]);
    case "reused":
      return new RheaError(
        "IDEMPOTENCY_KEY_REUSED",
        "the idempotency key was used for another request, so this one was not applied: use a new key for each request",
      );
    case "applied": {
      const result = context.largeResults.get(command, user);
      if (result !== undefined) return Buffer.concat([result, REPEATED]);
      return gone("an earlier attempt was applied, but its result was too large to keep");
    }
    case "divided":
      return gone("an earlier attempt deleted a part of the range, whose regions have merged since: use a new key");
    default:
      return gone(
        "the stores have evicted idempotency keys as old as this one, or have taken over their data since: an earlier attempt may have been applied, so read the data before you use a new key; if this key is new, check your clock",
      );
  }
}

/**
 * Rejects a command dated far in the future before it is proposed. Evicting its session would raise the user's
 * watermark past all valid commands.
 */
export function checkIssuedAt(region: RegionView, command: Command, user: number): RheaError | undefined {
  if (command.issuedAt <= region.time.timestamp + MAX_AHEAD_MS) return undefined;
  if (command.idempotency !== null) return undefined;
  const issueAt = timeToIssueAt(region, user);
  const aheadMs = command.issuedAt - Math.max(region.context.env.clock.wallMs(), region.time.now());
  if (aheadMs <= MAX_AHEAD_MS || command.issuedAt <= issueAt) return undefined;
  return expired(
    region,
    command,
    `was issued ${Math.round(aheadMs / 1_000)} s from now: check the clocks of client and store`,
    issueAt,
  );
}

function timeToIssueAt({ sessions, context }: RegionView, user: number): number {
  return Math.max(sessions.watermark(user), Math.floor(context.env.clock.wallMs()));
}

function expired(region: RegionView, { seq }: Command, why: string, issueAt?: number): RheaError {
  const { regionId } = region;
  const correction = issueAt === undefined ? {} : { issueAt, rememberedMs: region.rememberedMs() };
  const details = { regionId, maybeApplied: true, ...correction };
  return new RheaError("SESSION_EXPIRED", `region ${regionId}: command ${seq} ${why}`, { details });
}
