/** Maintenance windows. The zones' rules come from a library, because those of the image's Node are months older. */
import moment from "moment-timezone";
import type { DesiredWindow } from "../../api/resolve.js";

const DAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"] as const;
const DATE = "YYYY-MM-DD";

/**
 * The Unix time in ms from which a window is next open: `wallMs` itself if one is open, or if there are none. Undefined
 * if one has an unknown time zone.
 *
 * A start that a change of the clocks skips moves forward by as much, and one that it repeats counts the first time.
 * The duration is elapsed time.
 */
export function nextOpening(windows: readonly DesiredWindow[], wallMs: number): number | undefined {
  if (windows.length === 0) return wallMs;
  if (unknownZoneOf(windows) !== undefined) return undefined;
  const openings = windows.flatMap(({ days, start, durationMs, timeZone }) => {
    const today = moment.tz(wallMs, timeZone).format(DATE);
    // A window lasts a week at most.
    return Array.from({ length: 16 }, (_, at) => moment.utc(today).add(at - 8, "days"))
      .filter((date) => days?.some((day) => DAYS.indexOf(day) + 1 === date.isoWeekday()) ?? true)
      .map((date) => moment.tz(`${date.format(DATE)}T${start}`, timeZone).valueOf())
      .filter((startMs) => startMs + durationMs > wallMs);
  });
  return Math.max(wallMs, Math.min(...openings));
}

/** The API server checks the names too, but its list of zones may be newer. */
export function unknownZoneOf(windows: readonly DesiredWindow[]): string | undefined {
  return windows.map(({ timeZone }) => timeZone).find((timeZone) => moment.tz.zone(timeZone) === null);
}

/** Writes Unix time as Kubernetes does. It rounds up, so that nothing is announced too early. */
export function timestampOf(unixMs: number): string {
  return moment.utc(Math.ceil(unixMs / 1000) * 1000).format();
}
