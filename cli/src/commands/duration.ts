/** Flags that take a time. */
import { RheaError, parseDuration } from "@rhea/common";
import { plainDigits } from "./context.js";

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

interface DurationRules {
  /** Set only if the name of the setting ends in this unit. Otherwise a number other than 0 needs its own. */
  readonly bare?: "ms";
  /** Default 1. */
  readonly minMs?: number;
  readonly maxMs?: number;
}

/** Reads a time such as `30s` or `1h30m`, and gives ms. Throws INVALID_ARGUMENT. */
export function durationMs(
  text: string,
  flag: string,
  { bare, minMs = 1, maxMs = Number.MAX_SAFE_INTEGER }: DurationRules = {},
): number {
  const refuse = (reason: string): never => {
    throw new RheaError("INVALID_ARGUMENT", `${flag}: ${JSON.stringify(text)} given, ${reason}`);
  };
  const { value: ms, problem } = parseDuration(plainDigits(text), bare);
  if (ms === undefined) return refuse(problem);
  if (ms < minMs) return refuse(`expected at least ${formatDuration(minMs)}`);
  return ms > maxMs ? refuse(`expected at most ${formatDuration(maxMs)}`) : ms;
}

/** In the largest unit that leaves no fraction. */
function formatDuration(ms: number): string {
  const [unit, unitMs] = Object.entries(UNIT_MS).findLast(([, each]) => ms % each === 0) ?? ["ms", 1];
  return `${ms / unitMs}${unit}`;
}
