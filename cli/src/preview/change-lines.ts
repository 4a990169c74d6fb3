/** Shows how a key's value changes, for every command that previews a write. */
import { keyText } from "@rhea/common";
import { valueDifference } from "@rhea/dashboard/difference";
import { jsonBytes } from "../output.js";

/** Undefined stands for an absent key, and `hidden` for a value that is, or may be, from a Secret. */
export type ShownValue = Buffer | "hidden" | undefined;

export interface ShownChange {
  readonly key: Buffer;
  readonly before: ShownValue;
  readonly after: ShownValue;
  /** Follows the new value, such as its TTL. */
  readonly note?: string | undefined;
}

/** Longer values are compared line by line. */
const ONE_LINE_BYTES = 120;

const fitsOneLine = (value: ShownValue): boolean =>
  !Buffer.isBuffer(value) || (value.length <= ONE_LINE_BYTES && !value.subarray(0, -1).includes("\n"));

/** A line for each short value, or else the key and then the lines that differ. Control characters are escaped. */
export function changeLines({ key, before, after, note }: ShownChange): string[] {
  const [name, suffix] = [keyText(key), note === undefined ? "" : ` (${note})`];
  if (before === "hidden" || after === "hidden" || (fitsOneLine(before) && fitsOneLine(after))) {
    const line = (sign: string, value: ShownValue, end: string): string[] =>
      value === undefined
        ? []
        : [`${sign} ${name}${value === "hidden" ? " (value hidden)" : `: ${keyText(value)}`}${end}`];
    return [...line("-", before, ""), ...line("+", after, suffix)];
  }
  const difference = valueDifference(before, after);
  return [
    `${before === undefined ? "+" : after === undefined ? "-" : "~"} ${name}${suffix}`,
    ...difference.lines.map(({ sign, text }) => `    ${sign}${keyText(Buffer.from(text))}`),
    ...(difference.note === undefined ? [] : [`    ${difference.note}`]),
  ];
}

/** For `-o json`. Hidden values are left out. */
export function changeRecord({ key, before, after }: ShownChange): Record<string, unknown> {
  return {
    ...jsonBytes("key", key, false),
    ...(Buffer.isBuffer(before) && jsonBytes("before", before, false)),
    ...(Buffer.isBuffer(after) && jsonBytes("after", after, false)),
    ...((before === "hidden" || after === "hidden") && { hidden: true }),
  };
}
