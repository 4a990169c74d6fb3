/** The Latin-1 keys in [start, end). An empty `end` means no upper bound. */
export interface KeyRange {
  readonly start: string;
  readonly end: string;
}

/** Whether two ranges, which must not be empty, share a key. */
export function overlaps(a: KeyRange, b: KeyRange): boolean {
  return (a.end === "" || b.start < a.end) && (b.end === "" || a.start < b.end);
}

/** Whether [start, end) lies within `range`. */
export function coversRange(range: KeyRange, start: string, end: string): boolean {
  return start >= range.start && (range.end === "" || (end !== "" && end <= range.end));
}

/** The keys that are in both ranges. If there are none, the result ends at or before its start. */
export function intersection(a: KeyRange, b: KeyRange): KeyRange {
  const end = b.end === "" || (a.end !== "" && a.end < b.end) ? a.end : b.end;
  return { start: a.start > b.start ? a.start : b.start, end };
}

/** What is left of `range` without the ranges of `others`, in key order. */
export function subtractRanges(range: KeyRange, others: readonly KeyRange[]): KeyRange[] {
  let left: KeyRange[] = [range];
  for (const other of others) {
    left = left.flatMap((part) => {
      if (!overlaps(part, other)) return [part];
      const parts: KeyRange[] = [];
      if (part.start < other.start) parts.push({ start: part.start, end: other.start });
      if (other.end !== "" && (part.end === "" || other.end < part.end))
        parts.push({ start: other.end, end: part.end });
      return parts;
    });
  }
  return left;
}

/** Returns the least key above all that begin with `prefix` (Latin-1), or undefined where there is none. */
export function prefixEnd(prefix: string): string | undefined {
  let last = prefix.length - 1;
  while (last >= 0 && prefix.charCodeAt(last) === 255) last--;
  return last < 0 ? undefined : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

/** The keys that begin with `prefix` (Latin-1). */
export function prefixRange(prefix: string): KeyRange {
  return { start: prefix, end: prefixEnd(prefix) ?? "" };
}
