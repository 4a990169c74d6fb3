/** The key ranges whose watch history a large range deletion has cut off, because it recorded no events. Pure. */
import { coversRange } from "@rhea/common";
import type { HistoryGap } from "../format/region-record.js";

/** Beyond this many, the two oldest are joined, so old positions for the keys between them are COMPACTED too. */
const MAX_GAPS = 64;

/**
 * Adds a gap to a list that is ordered by step (changelog position), and drops the gaps that it supersedes. A watch
 * that overlaps a gap cannot resume before the gap's step. Widening a gap is therefore safe, but narrowing one would
 * lose events silently.
 */
export function withGap(gaps: readonly HistoryGap[], added: HistoryGap): HistoryGap[] {
  const others = gaps.filter(({ start, end, step }) => step > added.step || !coversRange(added, start, end));
  const all = [...others, added].sort((a, b) => a.step - b.step);
  const [first, second, ...newer] = all;
  if (all.length <= MAX_GAPS || first === undefined || second === undefined) return all;
  const start = first.start < second.start ? first.start : second.start;
  const end = first.end === "" || (second.end !== "" && first.end > second.end) ? first.end : second.end;
  return [{ start, end, step: second.step }, ...newer];
}
