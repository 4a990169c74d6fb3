/**
 * Lets a validator that knows only doubles check numbers of any precision. Every number of the schema and the value is
 * replaced by a small double that gives the same answers:
 *
 * - Its slot keeps its order relative to the schema's numbers, and equal numbers share a slot.
 * - Each `multipleOf` is replaced by half a prime, which divides exactly the stand-ins of its multiples. The prime 2
 *   stands for `multipleOf: 1`, so integers stay integers.
 *
 * A stand-in is `(slot × the product of all primes + the product of the primes of its divisors) / 2`.
 */
import { firstWhere } from "../first-where.js";
import { spend } from "./budget.js";
import { Decimal } from "./decimal.js";

/** With 2^16 constants, the largest stand-in is below 2^52. */
const PRIMES = [2, 3, 5, 7, 11, 13, 17];
const PERIOD = PRIMES.reduce((product, prime) => product * prime);
/** Between two constants. No value of 256 KiB has more different numbers. */
const SLOTS = 2 ** 17;

/** The schema has too many different values of `multipleOf`. */
export class TooManyDivisors extends Error {
  constructor() {
    super(
      `has a number of over 15 digits, which needs a schema with at most ${PRIMES.length - 1} different multipleOf`,
    );
  }
}

function distinct(numbers: readonly (number | Decimal)[]): Decimal[] {
  return [...new Map(numbers.map((each) => Decimal.from(each)).map((each) => [each.toString(), each])).values()];
}

export class StandIns {
  readonly #constants: readonly Decimal[];
  readonly #divisors: readonly Decimal[];

  /** `constants` are the schema's bounds and the numbers in its `enum` and `const`. */
  constructor(constants: readonly (number | Decimal)[], divisors: readonly (number | Decimal)[]) {
    this.#constants = distinct(constants).sort((a, b) => a.compare(b));
    this.#divisors = distinct([1, ...divisors]);
    if (this.#divisors.length > PRIMES.length) throw new TooManyDivisors();
  }

  forDivisor(divisor: number | Decimal): number {
    const decimal = Decimal.from(divisor);
    return (PRIMES[this.#divisors.findIndex((each) => each.compare(decimal) === 0)] ?? NaN) / 2;
  }

  /** Returns the replacement for the numbers of one value, or for the constants. */
  forNumbers(): (number: number | Decimal) => number {
    const offsets = new Map<string, number>();
    return (number) => {
      const decimal = Decimal.from(number);
      const rank = firstWhere(this.#constants, (constant) => constant.compare(decimal) >= 0);
      const isConstant = this.#constants[rank]?.compare(decimal) === 0;
      const offset = isConstant ? SLOTS - 1 : offsets.getOrInsert(decimal.toString(), offsets.size);
      let factors = 1;
      for (const [at, divisor] of this.#divisors.entries()) {
        spend(20 + decimal.digits.length + 4 * divisor.digits.length);
        if (decimal.isMultipleOf(divisor)) factors *= PRIMES[at] ?? NaN;
      }
      return ((rank * SLOTS + offset) * PERIOD + factors) / 2;
    };
  }
}
