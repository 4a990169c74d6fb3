/**
 * A simulation's only source of randomness: the sfc32 generator with an integer seed. All parts of a simulation draw
 * from one sequence, so adding, removing or reordering a draw changes the rest of the run for every seed.
 */
import type { Rng } from "@rhea/common";

/** A replayable random source. */
export interface SimRandom extends Rng {
  /** Needs no `this`. */
  readonly int: (bound: number) => number;
  /** A fraction in [0, 1). */
  fraction(): number;
  /** True with the given probability (0..1). */
  chance(probability: number): boolean;
  /** One of the items; throws for none. */
  pick<T>(items: readonly T[]): T;
  /** A whole number in [from, to]. */
  between(from: number, to: number): number;
}

/** Makes a source; the same seed gives the same numbers. */
export function createRandom(seed: number): SimRandom {
  let a = 0x9e3779b9 ^ seed;
  let b = 0x243f6a88 ^ Math.trunc(seed / 0x1_0000_0000);
  let c = 0xb7e15162;
  let counter = 1;
  const next = (): number => {
    const sum = (((a + b) | 0) + counter) | 0;
    counter = (counter + 1) | 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) | 0;
    c = ((c << 21) | (c >>> 11)) + sum;
    c |= 0;
    return sum >>> 0;
  };
  for (let i = 0; i < 16; i++) next();
  const fraction = (): number => next() / 0x1_0000_0000;
  const int = (bound: number): number => Math.floor(fraction() * bound);
  return {
    int,
    fraction,
    chance: (probability) => fraction() < probability,
    between: (from, to) => from + int(to - from + 1),
    pick: (items) => {
      const item = items[int(items.length)];
      if (item === undefined) throw new RangeError("nothing to pick from");
      return item;
    },
    bytes: (length) => {
      const buffer = Buffer.allocUnsafe(length);
      for (let i = 0; i < length; i++) buffer[i] = next() & 255;
      return buffer;
    },
  };
}
