/** Compares two values line by line, within limits on time and on the size of the result. */
import { structuredPatch, type StructuredPatchHunk } from "diff";
import type { Difference, DifferenceLine } from "../api.js";
import { renderValue } from "../value-text.js";
import { changedLine, contextLine } from "./changed-part.js";
import { jsonPlaces } from "./json-places.js";

const MAX_VALUE_BYTES = 1 << 20;
/** The comparison blocks the process, and its time grows with the square of the number of changed lines. */
const TIMEOUT_MS = 250;
const MAX_SHOWN_CHARACTERS = 64 << 10;
const MAX_SHOWN_LINES = 2_000;
const CONTEXT_LINES = 3;

/** JSON is indented, so that a changed field has a line of its own, unless that would hide the whole difference. */
function textsOf(values: readonly (Buffer | undefined)[]): { texts: (string | undefined)[]; isJson: boolean } {
  const rendered = values.map((value) => value && renderValue(value));
  if (rendered.some((each) => each?.format === "hex"))
    return { texts: values.map((value) => value && renderValue(value, "hex").text), isJson: false };
  const texts = rendered.map((each) => each?.text);
  if (texts[0] === texts[1]) return { texts: values.map((value) => value?.toString()), isJson: false };
  return { texts, isJson: rendered.every((each) => each?.format === "json") };
}

/** `places`: for the lines of the earlier and of the later text. Each run of changes follows the name of its place. */
function* linesOf(hunk: StructuredPatchHunk, places: readonly (readonly string[])[]): Generator<DifferenceLine> {
  let [oldAt, newAt, named] = [hunk.oldStart - 1, hunk.newStart - 1, ""];
  if (newAt > 0) yield { sign: "@", text: ` line ${hunk.newStart}` };
  for (let at = 0; at < hunk.lines.length;) {
    const take = (sign: string): string[] => {
      const start = at;
      while (hunk.lines[at]?.startsWith(sign) === true) at++;
      return hunk.lines.slice(start, at).map((line) => line.slice(1));
    };
    const [kept, removed, added] = [take(" "), take("-"), take("+")];
    yield* kept.map(contextLine);
    [oldAt, newAt] = [oldAt + kept.length, newAt + kept.length];
    const place = added.length > 0 ? places[1]?.[newAt] : removed.length > 0 ? places[0]?.[oldAt] : undefined;
    if (place && place !== named) yield { sign: "@", text: ` in ${(named = place)}` };
    const isPaired = removed.length === added.length;
    yield* removed.map((text, index) => changedLine("-", text, isPaired ? added[index] : undefined));
    yield* added.map((text, index) => changedLine("+", text, isPaired ? removed[index] : undefined));
    [oldAt, newAt] = [oldAt + removed.length, newAt + added.length];
  }
}

function cut(all: Iterable<DifferenceLine>): Difference {
  const lines: DifferenceLine[] = [];
  let left = MAX_SHOWN_CHARACTERS;
  for (const line of all) {
    const isLast = line.text.length > left || lines.length === MAX_SHOWN_LINES;
    lines.push(isLast ? { sign: line.sign, text: `${line.text.slice(0, left)}…` } : line);
    if (isLast) return { lines, note: "The difference is too long, so only its beginning is shown." };
    left -= line.text.length;
  }
  return { lines };
}

/** An absent key counts as having no lines. Binary values are compared as hex dumps. */
export function valueDifference(from: Buffer | undefined, to: Buffer | undefined): Difference {
  const sizes = `from ${from?.length ?? 0} to ${to?.length ?? 0} bytes`;
  if (Math.max(from?.length ?? 0, to?.length ?? 0) > MAX_VALUE_BYTES)
    return { lines: [], note: `The value changes ${sizes}. Only those of up to 1 MiB are compared line by line.` };
  const { texts, isJson } = textsOf([from, to]);
  // With a final newline on both sides, an empty value and a value's own final newline are lines too.
  const [before = "", after = ""] = texts.map((text) => (text === undefined ? "" : `${text}\n`));
  const patch = structuredPatch("", "", before, after, "", "", { context: CONTEXT_LINES, timeout: TIMEOUT_MS });
  if (patch === undefined)
    return { lines: [], note: `The value changes ${sizes}, in too many lines to compare them in time.` };
  const places = isJson ? [before, after].map((text) => jsonPlaces(text.split("\n"))) : [];
  return cut(patch.hunks.values().flatMap((hunk) => linesOf(hunk, places)));
}
