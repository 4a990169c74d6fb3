/** Compares the positions of watches of one range. A key's changes are ordered by step, whatever its region. Pure. */
import { firstWhere, fromLatin1, intersection, toLatin1 } from "@rhea/common";
import type { RelayPosition } from "@rhea/proto";

type Part = RelayPosition[number];
type Mark = Part["from"];

/** Where a change lies in the changelog. The key is Latin-1. */
export interface Place {
  readonly step: number;
  readonly key: string;
}

const compare = (a: Mark, b: Mark): number => a.step - b.step || Buffer.compare(a.key, b.key);

/** Yields the pairs of parts that overlap, in key order. */
function* zip(a: RelayPosition, b: RelayPosition): Generator<readonly [Part, Part]> {
  let [i, j] = [0, 0];
  for (let [x, y] = [a[0], b[0]]; x !== undefined && y !== undefined; [x, y] = [a[i], b[j]]) {
    yield [x, y];
    const { end } = intersection(x, y);
    if (x.end === end) i++;
    if (y.end === end) j++;
  }
}

/** Whether `b` has passed every change that `a` has. */
export function isAtOrBefore(a: RelayPosition, b: RelayPosition): boolean {
  for (const [x, y] of zip(a, b)) if (compare(x.from, y.from) > 0) return false;
  return true;
}

/** The position after every change that either has passed. */
export function later(a: RelayPosition, b: RelayPosition): RelayPosition {
  return Array.from(zip(a, b), ([x, y]) => ({
    ...intersection(x, y),
    from: compare(x.from, y.from) > 0 ? x.from : y.from,
  }));
}

const indexOf = (position: RelayPosition, key: string): number => firstWhere(position, ({ start }) => start > key) - 1;

export function hasPassed(position: RelayPosition, { step, key }: Place): boolean {
  const from = position[indexOf(position, key)]?.from;
  return from !== undefined && (step < from.step || (step === from.step && key < toLatin1(from.key)));
}

/** Moves the part that has the change's key back to just after that change. */
export function justAfter(position: RelayPosition, { step, key }: Place): RelayPosition {
  const index = indexOf(position, key);
  // Changes are ordered by step and then by key, so appending a zero byte resumes just after this one.
  return position.map((part, at) =>
    at === index ? { ...part, from: { ...part.from, step, key: fromLatin1(`${key}\0`) } } : part,
  );
}
