/** A logger for what others can cause as often as they like: one bad sender must not fill a log. */
import type { Clock } from "./env.js";
import type { LogLevel, Logger } from "./logger.js";

const PAUSE_MS = 60_000;
/** Lines remembered; with more of them the one that was written longest ago may come again too early. */
const MAX_REMEMBERED = 1_000;
/** Fields that say whom or what a line is about. Two lines of one message that are equal in these are the same to a reader. */
const SUBJECT = ["storeId", "fromStore", "toStore", "regionId", "handler", "code"] as const;

/**
 * Makes a logger that writes a line at once and then keeps those of the same level, message and subject (store, region, handler, error code) back for
 * a minute. The next one that is written has their number in the field `heldBack`.
 */
export function rateLimitedLogger(logger: Logger, clock: Pick<Clock, "monotonicMs">): Logger {
  const written = new Map<string, { readonly atMs: number; heldBack: number }>();
  const log = (level: LogLevel, message: string, fields: Readonly<Record<string, unknown>> = {}): void => {
    if (!logger.isEnabled(level)) return;
    const key = JSON.stringify([level, message, ...SUBJECT.map((name) => fields[name])]);
    const nowMs = clock.monotonicMs();
    const last = written.get(key);
    if (last !== undefined && nowMs - last.atMs < PAUSE_MS) {
      last.heldBack++;
      return;
    }
    written.delete(key); // so that the newest stand last
    written.set(key, { atMs: nowMs, heldBack: 0 });
    const [oldest] = written.keys();
    if (written.size > MAX_REMEMBERED && oldest !== undefined) written.delete(oldest);
    const heldBack = last?.heldBack ?? 0;
    logger.log(level, message, heldBack === 0 ? fields : { ...fields, heldBack });
  };
  return {
    isEnabled: (level) => logger.isEnabled(level),
    log,
    child: (fields) => rateLimitedLogger(logger.child(fields), clock),
  };
}
