/** Rate-limits log lines that a remote peer can trigger, so that it cannot flood the log. */
import type { Clock } from "./env.js";
import type { LogLevel, Logger } from "./logger.js";
import { setBounded } from "./set-bounded.js";

const SUPPRESS_MS = 60_000;
/** Beyond this many distinct lines, the oldest is evicted and may repeat early. */
const MAX_ENTRIES = 1_000;
/** Lines with the same level and message are duplicates if these fields match too. */
const SUBJECT = ["storeId", "fromStore", "toStore", "regionId", "handler", "code"] as const;

/**
 * Logs a line immediately, then suppresses its duplicates for a minute. The next one logged has the suppressed count in
 * `heldBack`. Messages must be constant, with variable text in the fields, and each child has a limit of its own.
 */
export function rateLimitedLogger(logger: Logger, clock: Pick<Clock, "monotonicMs">): Logger {
  const written = new Map<string, { readonly atMs: number; heldBack: number }>();
  const log = (level: LogLevel, message: string, fields: Readonly<Record<string, unknown>> = {}): void => {
    if (!logger.isEnabled(level)) return;
    const key = JSON.stringify([level, message, ...SUBJECT.map((name) => fields[name])]);
    const nowMs = clock.monotonicMs();
    const last = written.get(key);
    if (last !== undefined && nowMs - last.atMs < SUPPRESS_MS) {
      last.heldBack++;
      return;
    }
    setBounded(written, key, { atMs: nowMs, heldBack: 0 }, MAX_ENTRIES);
    const heldBack = last?.heldBack ?? 0;
    logger.log(level, message, heldBack === 0 ? fields : { ...fields, heldBack });
  };
  return {
    isEnabled: (level) => logger.isEnabled(level),
    log,
    child: (fields) => rateLimitedLogger(logger.child(fields), clock),
  };
}
