/** Compares and formats half-open key ranges. An empty `end` is unbounded. */
import { RheaError, fromLatin1, quoteKey, type KeyRange } from "@rhea/common";
import type { Cut } from "./cut.js";

const MAX_DESCRIBED_GAPS = 10;

export function endsAfter({ end }: KeyRange, key: string): boolean {
  return end === "" || end > key;
}

export function byStart(a: KeyRange, b: KeyRange): number {
  return a.start < b.start ? -1 : Number(a.start > b.start);
}

export function describeRange({ start, end }: KeyRange): string {
  return `[${quoteKey(fromLatin1(start))}, ${end === "" ? "end" : quoteKey(fromLatin1(end))})`;
}

export function describeGaps(gaps: Cut["gaps"]): string {
  const described = gaps.slice(0, MAX_DESCRIBED_GAPS).map((gap) => `${describeRange(gap)}: ${gap.reason}`);
  if (gaps.length > described.length) described.push(`and ${gaps.length - described.length} more`);
  return described.join("; ");
}

export function gapsError(gaps: Cut["gaps"]): RheaError {
  return new RheaError("UNAVAILABLE", `the backup does not cover ${describeGaps(gaps)}`, {
    details: { summary: "some regions have no leader or cannot be read" },
  });
}
