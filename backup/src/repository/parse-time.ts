/** Reads the times that people paste from other programs. `Date.parse` would guess zones, and accept February 30. */
import { RheaError, parseDuration } from "@rhea/common";

const MONTHS = "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC".split(" ");
const WEEKDAYS = "SUN MON TUE WED THU FRI SAT".split(" ");
/** Abbreviations that stand for one offset in today's tz database. CST, CDT, IST and PST stand for several. */
const ZONES_BY_OFFSET = {
  "-10:00": "HST",
  "-09:00": "AKST",
  "-08:00": "AKDT",
  "-07:00": "MST PDT",
  "-06:00": "MDT",
  "-05:00": "EST",
  "-04:00": "EDT",
  "+00:00": "Z UTC GMT WET",
  "+01:00": "CET BST WEST WAT",
  "+02:00": "CEST EET SAST CAT",
  "+03:00": "EEST MSK EAT",
  "+08:00": "AWST HKT",
  "+09:00": "JST KST",
  "+09:30": "ACST",
  "+10:00": "AEST",
  "+10:30": "ACDT",
  "+11:00": "AEDT",
  "+12:00": "NZST",
  "+13:00": "NZDT",
};
const UNIT_WORDS = {
  ms: /^milliseconds?$/,
  s: /^sec(ond)?s?$/,
  m: /^min(ute)?s?$/,
  h: /^(hour|hr)s?$/,
  d: /^days?$/,
};

const WEEKDAY = `(?:(?<weekday>${WEEKDAYS.join("|")}),? )?`;
const YEAR = String.raw`(?<year>\d{4})`;
const MONTH = `(?<month>${MONTHS.join("|")})`;
const DAY = String.raw`(?<day>\d\d?)`;
const CLOCK = String.raw`(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?(?: ?(?<half>[AP]M))?`;
const OFFSET = String.raw`[+-]\d\d(?::?\d\d)?`;
/** Go prints the zone's name after the offset. */
const ZONE = `(?: ?(?:(?<offset>${OFFSET})(?: (?:[A-Z]{3,5}|${OFFSET}))?|(?<zone>[A-Z]{1,5})))?`;
const LAYOUTS = [
  // RFC 3339, psql, and Go with its monotonic reading.
  String.raw`${YEAR}-(?<month>\d\d)-(?<day>\d\d)(?:[T ]${CLOCK}${ZONE})?(?: M=[+-][\d.]+)?`,
  // date(1) in the C and English locales, and RFC 2822.
  `${MONTH} ${DAY} ${CLOCK}${ZONE} ${YEAR}`,
  `${DAY} ${MONTH} ${CLOCK}${ZONE} ${YEAR}`,
  `${DAY} ${MONTH} ${YEAR} ${CLOCK}${ZONE}`,
  // git log, and psql's Postgres style.
  `${MONTH} ${DAY} ${CLOCK} ${YEAR}${ZONE}`,
  // ISO 8601's basic format, and a restore point's id.
  String.raw`${YEAR}(?<month>\d\d)(?<day>\d\d)T(?<hour>\d\d)(?<minute>\d\d)(?<second>\d\d)(?<fraction>\d{3})?${ZONE}(?:-[\dA-F]{8})?`,
  // A restore plan prints the age after the time.
].map((layout) => new RegExp(String.raw`^${WEEKDAY}${layout}(?: \([^()]+ AGO\))?$`));

type Fields = Readonly<Partial<Record<string, string>>>;
type Refuse = (reason: string) => RheaError;

/**
 * Reads a time with a zone, Unix seconds or milliseconds, or a duration before `nowMs` such as `10 min ago` or `-10m`.
 * Returns Unix milliseconds. Throws INVALID_ARGUMENT, which names `flag`.
 */
export function parseTime(text: string, nowMs: number, flag = "--at"): number {
  const refuse: Refuse = (reason) =>
    new RheaError("INVALID_ARGUMENT", `${flag}: ${JSON.stringify(text)} given, ${reason}`);
  const spaced = text.trim().replace(/\s+/g, " ");
  const [, negative, ago] = /^-(.+)$|^(.+) ago$/i.exec(spaced) ?? [];
  const duration = negative ?? ago;
  if (duration !== undefined) return timeBefore(nowMs, duration, refuse);
  // A leading 1 (2001 to 2033) tells Unix time from digits such as 2026030114.
  const [, seconds, fraction = ""] =
    /^(?:@|(?=1))(\d{10})(?:\.(\d+))?$/.exec(spaced) ?? /^(1\d{9})(\d{3})$/.exec(spaced) ?? [];
  if (seconds !== undefined) return Number(seconds + milliseconds(fraction));
  const fields = LAYOUTS.map((layout) => layout.exec(spaced.toUpperCase())).find((match) => match !== null)?.groups;
  if (fields === undefined) throw refuse(`expected a time such as 2026-03-01T14:30:00Z or "10m ago"`);
  return instantOf(fields, refuse);
}

const milliseconds = (fraction: string): string => fraction.padEnd(3, "0").slice(0, 3);
const twoDigits = (value: string | number): string => String(value).padStart(2, "0");

function timeBefore(nowMs: number, duration: string, refuse: Refuse): number {
  const symbolOf = (word: string): string =>
    Object.entries(UNIT_WORDS).find(([, pattern]) => pattern.test(word.toLowerCase()))?.[0] ?? word;
  const { value, problem } = parseDuration(duration.replace(/[a-z]+/gi, symbolOf));
  if (value === undefined) throw refuse(problem);
  if (value > nowMs) throw refuse("which is before 1970");
  return Math.floor(nowMs - value);
}

function offsetOf({ offset, zone }: Fields, refuse: Refuse): string {
  if (offset !== undefined) return `${offset.slice(0, 3)}:${offset.length > 3 ? offset.slice(-2) : "00"}`;
  if (zone === undefined) throw refuse("which is ambiguous: give the time of day with Z or an offset such as +02:00");
  const known = Object.entries(ZONES_BY_OFFSET).find(([, names]) => names.split(" ").includes(zone));
  if (known !== undefined) return known[0];
  throw refuse(`whose zone ${zone} is ambiguous or unknown: replace it with an offset such as -08:00`);
}

function instantOf(fields: Fields, refuse: Refuse): number {
  const { weekday, year = "", month = "", day = "", hour, minute = "", second = "00", fraction = "", half } = fields;
  const offset = offsetOf(fields, refuse);
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === "PM" ? 12 : 0);
  const date = `${year}-${twoDigits(MONTHS.indexOf(month) + 1 || month)}-${twoDigits(day)}`;
  const local = `${date}T${twoDigits(hours)}:${minute}:${second}.${milliseconds(fraction)}`;
  const [timeMs, asUtc] = [Date.parse(local + offset), new Date(`${local}Z`)];
  if (Number.isNaN(timeMs) || asUtc.toISOString() !== `${local}Z` || (half !== undefined && Number(hour) > 12))
    throw refuse("which does not exist");
  if (weekday !== undefined && weekday !== WEEKDAYS[asUtc.getUTCDay()])
    throw refuse("whose weekday does not match its date");
  return timeMs;
}
