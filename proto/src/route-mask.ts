/**
 * The routes that a user is shown. A region's boundaries are keys, so one outside the user's grants is replaced by the
 * nearest edge of a grant inside the region, and a placeholder route covers the keys between such edges.
 *
 * A route is only ever narrowed. A store clips a scan to its region, so a wider route that a client has cached would
 * hide rows once the user's grants grow.
 */

/** The Latin-1 keys in [start, end). An empty `end` means no upper bound. */
interface Range {
  readonly start: string;
  readonly end: string;
}

/** Every mask has this span, so each gap follows a span, whose position numbers its placeholder. */
const LOWEST_KEYS: Range = { start: "", end: "\0\0" };
/** Far above the ids that PD allocates. */
export const FIRST_PLACEHOLDER_ID = 2 ** 48;

/** No store has such a region. It answers PERMISSION_DENIED, or KEY_NOT_IN_REGION for a key that was granted since. */
export function isPlaceholder(regionId: number): boolean {
  return regionId >= FIRST_PLACEHOLDER_ID;
}

export class RouteMask {
  /** The keys whose regions the user may know, in order and with gaps between them. */
  readonly spans: readonly Range[];

  /** `granted` may overlap, and be in any order. */
  constructor(granted: readonly Range[]) {
    const spans: { start: string; end: string }[] = [];
    for (const { start, end } of [LOWEST_KEYS, ...granted].sort((a, b) => (a.start < b.start ? -1 : 1))) {
      const last = spans.at(-1);
      if (last === undefined || (last.end !== "" && last.end < start)) spans.push({ start, end });
      else if (last.end !== "" && (end === "" || end > last.end)) last.end = end;
    }
    this.spans = spans;
  }

  /** The keys between two spans that `key` is among; undefined if a span holds it. */
  gapAt(key: string): Range | undefined {
    const at = this.spans.findLastIndex(({ start }) => start <= key);
    const start = this.spans[at]?.end ?? "";
    return start === "" || key < start ? undefined : { start, end: this.spans[at + 1]?.start ?? "" };
  }

  /** A region's range as the user sees it; undefined if none of its keys is in a span. */
  narrow({ start, end }: Range): Range | undefined {
    const before = this.gapAt(start);
    if (before !== undefined && (before.end === "" || (end !== "" && end <= before.end))) return undefined;
    const after = end === "" ? undefined : this.gapAt(end);
    return { start: before?.end ?? start, end: after?.start ?? end };
  }

  /** The id and epoch of the route for a gap that no narrowed region covers. Any real region's epoch is higher. */
  placeholder(gap: Range): { regionId: number; epoch: { confVer: number; version: number } } {
    const regionId = FIRST_PLACEHOLDER_ID + this.spans.findIndex(({ end }) => end === gap.start);
    return { regionId, epoch: { confVer: 0, version: 0 } };
  }
}
