import { Cron } from "croner";
import { RheaError } from "@rhea/common";

/** Returns the first scheduled Unix time after `afterMs`. */
export type Schedule = (afterMs: number) => number;

/** Reads a cron expression, in UTC. Throws INVALID_ARGUMENT. */
export function parseSchedule(expression: string): Schedule {
  const refuse = (reason: string) =>
    new RheaError("INVALID_ARGUMENT", `--schedule: ${JSON.stringify(expression)} given, ${reason}`);
  // Croner also takes dates, and a sixth field that programs read in different ways.
  if (!/^(?:@\w+|[^\s:]+(?:\s+[^\s:]+){4})$/.test(expression.trim()))
    throw refuse('expected five cron fields such as "0 3 * * *", or @hourly, @daily or @weekly');
  let cron: Cron;
  try {
    cron = new Cron(expression.trim(), { utcOffset: 0 });
  } catch (thrown) {
    throw refuse(RheaError.from(thrown).message.replace("CronPattern: ", ""));
  }
  const schedule: Schedule = (afterMs) => cron.nextRun(new Date(afterMs))?.getTime() ?? Infinity;
  if (schedule(0) === Infinity) throw refuse("which never occurs");
  return schedule;
}
