/** Flags that take a time. */
import { RheaError } from "@rhea/common";

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
type Unit = keyof typeof UNIT_MS;

interface DurationRules {
  /** The unit of a number that has none; default: such a number is refused. */
  readonly bare?: Unit;
  /** Default 1. */
  readonly minMs?: number;
  readonly maxMs?: number;
}

/** Reads a time such as `30s`, and gives ms. Throws INVALID_ARGUMENT. */
export function durationMs(
  text: string,
  flag: string,
  { bare, minMs = 1, maxMs = Number.MAX_SAFE_INTEGER }: DurationRules = {},
): number {
  const refuse = (expected: string): never => {
    throw new RheaError("INVALID_ARGUMENT", `${flag}: ${JSON.stringify(text)} given, expected ${expected}`);
  };
  const [, count, unit = bare] = /^(\d+)(ms|s|m|h|d)?$/.exec(text) ?? [];
  if (count === undefined || unit === undefined)
    return refuse("a whole number with a unit, such as 500ms, 30s, 10m, 2h or 7d");
  const ms = Number(count) * UNIT_MS[unit as Unit];
  if (ms < minMs) return refuse(`at least ${written(minMs)}`);
  return ms > maxMs ? refuse(`at most ${written(maxMs)}`) : ms;
}

/** In the largest unit that leaves no fraction. */
function written(ms: number): string {
  const [unit, unitMs] = Object.entries(UNIT_MS).findLast(([, each]) => ms % each === 0) ?? ["ms", 1];
  return `${ms / unitMs}${unit}`;
}
