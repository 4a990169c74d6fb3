/** Sizes such as `1.5Gi` and durations such as `1h30m`. */

/**
 * A safe, non-negative integer, or why the text is none. `problem` is a clause for a message that names the setting and
 * the text.
 */
export type ParsedAmount =
  | { readonly value: number; readonly problem?: never }
  | { readonly value?: never; readonly problem: string };

export type DurationUnit = "ms" | "s" | "m" | "h" | "d";

const UNIT_MS = new Map(Object.entries({ ms: 1n, s: 1_000n, m: 60_000n, h: 3_600_000n, d: 86_400_000n }));
const UNIT_BYTES = new Map([
  ["", 1n],
  ["k", 1_000n],
  ...["K", "M", "G", "T", "P"].flatMap((prefix, index): [string, bigint][] => [
    [prefix, 1_000n ** BigInt(index + 1)],
    [`${prefix}i`, 1_024n ** BigInt(index + 1)],
  ]),
]);

const SIZE = /^(\d+(?:\.\d+)?|\.\d+) ?(\p{L}*)$/u;
const DURATION_TERM = /(\d+(?:\.\d+)?|\.\d+) ?(\p{L}*) ?/guy;

/**
 * Parses a size into bytes. As in Kubernetes, Ki, Mi, Gi, Ti and Pi are powers of 1024, and k, M, G, T and P are powers
 * of 1000. A `B` may follow. A number without a unit is bytes. A fraction of a byte is dropped.
 */
export function parseSize(text: string): ParsedAmount {
  const [, count, unit = ""] = SIZE.exec(text) ?? [];
  if (count === undefined) return malformed(text, "a size such as 512Mi or 1.5Gi");
  const factor = UNIT_BYTES.get(unit.replace(/B$/, ""));
  if (factor === undefined)
    return { problem: `"${unit}" is not a unit of size: use Ki, Mi, Gi, Ti (powers of 1024) or k, M, G, T` };
  return safeInteger(multiply(count, factor).whole);
}

/**
 * Parses a duration into milliseconds: one or more numbers, each followed by ms, s, m, h or d (`90s`, `1.5h`, `1h30m`).
 * A fraction of a millisecond is refused, since rounding could give 0, which often means "never".
 *
 * @param bareUnit the unit of a lone number. Default: a lone number other than 0 is refused.
 */
export function parseDuration(text: string, bareUnit?: DurationUnit): ParsedAmount {
  if (text === "0") return { value: 0 };
  const terms = [...text.matchAll(DURATION_TERM)];
  if (text === "" || terms.map(([term]) => term).join("") !== text)
    return malformed(text, "a duration such as 500ms, 30s or 1h30m");
  let totalMs = 0n;
  for (const [, count = "", unit = ""] of terms) {
    const factor = UNIT_MS.get(unit === "" && terms.length === 1 ? (bareUnit ?? "") : unit);
    if (factor === undefined) {
      const cause = unit === "" ? `${count} has no unit` : `"${unit}" is not a unit of time`;
      return { problem: `${cause}: use ms, s, m, h or d` };
    }
    const { whole, isExact } = multiply(count, factor);
    if (!isExact) return { problem: "it is not a whole number of milliseconds" };
    totalMs += whole;
  }
  return safeInteger(totalMs);
}

/** Uses integers, because 4.1 * 1e6 is less than 4100000 in floating point. */
function multiply(decimal: string, factor: bigint): { whole: bigint; isExact: boolean } {
  const [integer = "", fraction = ""] = decimal.split(".");
  const product = BigInt(integer + fraction) * factor;
  const divisor = 10n ** BigInt(fraction.length);
  return { whole: product / divisor, isExact: product % divisor === 0n };
}

function safeInteger(value: bigint): ParsedAmount {
  return value > Number.MAX_SAFE_INTEGER ? { problem: "it is too large" } : { value: Number(value) };
}

function malformed(text: string, expected: string): ParsedAmount {
  if (/^-\d/.test(text)) return { problem: "it is negative" };
  if (/\d,\d/.test(text)) return { problem: "it contains a comma: use a decimal point and no thousands separator" };
  return { problem: `expected ${expected}` };
}
