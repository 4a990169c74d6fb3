import { RheaError, invisibleHint, parseDuration } from "@rhea/common";

const ABSOLUTE = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(?:(:\d\d)(?:[.,](\d+))?)? ?(Z|UTC|[+-]\d\d:?\d\d)?)?$/;

/** Reads `--at`: RFC 3339, or a duration before `nowMs` such as `10m ago` or `-10m`. Returns Unix milliseconds. Throws INVALID_ARGUMENT. */
export function parseTime(text: string, nowMs: number): number {
  const refuse = (reason: string) =>
    new RheaError("INVALID_ARGUMENT", `--at: ${JSON.stringify(text)} given, ${reason}`);
  const [, negative, ago] = /^-(.+)$|^(.+) ago$/.exec(text.trim()) ?? [];
  const duration = negative ?? ago;
  if (duration !== undefined) {
    const { value, problem } = parseDuration(duration);
    if (value === undefined) throw refuse(problem);
    if (value > nowMs) throw refuse("which is before 1970");
    return Math.floor(nowMs - value);
  }
  const [, date, minutes = "", seconds = ":00", fraction = "", zone] = ABSOLUTE.exec(text.trim().toUpperCase()) ?? [];
  if (date === undefined)
    throw refuse(`expected a time such as 2026-03-01T14:30:00Z or "10m ago"${invisibleHint(text)}`);
  if (zone === undefined) throw refuse("which is ambiguous: give the time of day with Z or an offset such as +02:00");
  const local = `${date}T${minutes}${seconds}.${fraction.padEnd(3, "0").slice(0, 3)}`;
  const timeMs = Date.parse(local + zone.replace("UTC", "Z").replace(/(\d\d)(\d\d)/, "$1:$2"));
  // Date.parse turns February 30 into a day in March.
  if (Number.isNaN(timeMs) || new Date(`${local}Z`).toISOString() !== `${local}Z`) throw refuse("which does not exist");
  return timeMs;
}
