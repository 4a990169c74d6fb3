/** Numbers of any precision. JSON Schema compares decimals, while the validator knows only doubles. */

const NUMBER = /^([-+]?)(\d*)\.?(\d*)(?:e([-+]?\d+))?$/i;

/** Its value is `sign × 0.digits × 10^magnitude`. */
export class Decimal {
  readonly sign: -1 | 0 | 1;
  /** Without leading and trailing zeros. */
  readonly digits: string;
  readonly magnitude: number;
  readonly #source: string;

  /** `source` is in decimal notation, with an exponent that is a safe integer. */
  constructor(source: string) {
    const [, sign, whole = "", fraction = "", exponent = "0"] = NUMBER.exec(source) ?? [];
    const significant = (whole + fraction).replace(/^0+/, "");
    let end = significant.length;
    while (significant[end - 1] === "0") end--;
    this.digits = significant.slice(0, end);
    this.sign = end === 0 ? 0 : sign === "-" ? -1 : 1;
    this.magnitude = end === 0 ? 0 : Number(exponent) + significant.length - fraction.length;
    this.#source = source;
  }

  static from(number: number | Decimal): Decimal {
    return typeof number === "number" ? new Decimal(String(number)) : number;
  }

  /** Negative if this is the smaller one. */
  compare({ sign, digits, magnitude }: Decimal): number {
    if (this.sign !== sign) return this.sign - sign;
    return sign * (this.magnitude - magnitude || Number(this.digits > digits) - Number(this.digits < digits));
  }

  isMultipleOf(divisor: Decimal): boolean {
    if (this.sign === 0) return true;
    const shift = this.magnitude - this.digits.length - (divisor.magnitude - divisor.digits.length);
    if (shift < 0 || divisor.digits === "1") return shift >= 0;
    // Further zeros only add factors 2 and 5, of which the divisor has fewer than four for each digit.
    const zeros = "0".repeat(Math.min(shift, 4 * divisor.digits.length));
    return BigInt(this.digits + zeros) % BigInt(divisor.digits) === 0n;
  }

  /** The same for equal numbers. */
  toString(): string {
    return `${this.sign < 0 ? "-" : ""}0.${this.digits || "0"}e${this.magnitude}`;
  }

  toJSON(): unknown {
    const { rawJSON } = JSON as JSON & { rawJSON: (text: string) => unknown };
    return rawJSON(/^-?[1-9]\d*(?:\.\d+)?(?:e|$)/i.test(this.#source) ? this.#source : this.toString());
  }
}

/**
 * Returns a double if that prints as the same decimal. Such doubles compare and divide as their decimals do, so most
 * values need no {@link Decimal}.
 */
export function exactNumber(source: string): number | Decimal {
  const double = Number(source);
  if (String(double) === source) return double;
  const decimal = new Decimal(source);
  return Number.isFinite(double) && decimal.compare(Decimal.from(double)) === 0 ? double : decimal;
}
