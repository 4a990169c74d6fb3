/**
 * Responses to retried commands that were already applied, and to commands that cannot be deduplicated.
 *
 * A user's watermark is a time above the `issuedAt` of all commands in its evicted sessions. An older command without a
 * session may have been applied, so it gets SESSION_EXPIRED instead of running again. The error's `issueAt` tells the
 * client a time that this region accepts.
 */
import { RheaError, fromLatin1 } from "@rhea/common";
import type { Command } from "@rhea/proto";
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
  switch (known.kind) {
    case "duplicate":
      return fromLatin1(known.result);
    case "applied":
      return (
        region.context.largeResults.get(command) ??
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
 * Rejects a command dated far in the future before it is proposed. Evicting its session would raise the user's
 * watermark past all valid commands.
 */
export function checkIssuedAt(region: RegionView, command: Command, user: number): RheaError | undefined {
  if (command.issuedAt <= region.time.timestamp + MAX_AHEAD_MS) return undefined;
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

function expired({ regionId }: RegionView, { seq }: Command, why: string, issueAt?: number): RheaError {
  const details = { regionId, maybeApplied: true, ...(issueAt === undefined ? {} : { issueAt }) };
  return new RheaError("SESSION_EXPIRED", `region ${regionId}: command ${seq} ${why}`, { details });
}
