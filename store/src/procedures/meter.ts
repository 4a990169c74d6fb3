/**
 * Meters a stored procedure's work in steps instead of time, so that replicas abort it at the same point. Changing a
 * constant needs a feature level.
 */
import { types } from "node:util";
import { PROCEDURE_LIMITS } from "@rhea/proto";

const { steps: MAX_STEPS, depth: MAX_DEPTH } = PROCEDURE_LIMITS;
/** The string length limit, far below the limits that differ between JavaScript engines and platforms. */
const MAX_CHARS = 2 * PROCEDURE_LIMITS.valueBytes;
const BIGINT_BITS = 1_024n;
const BIGINT_BOUND = 1n << BIGINT_BITS;

/** Steps for one character, and for one item, that a built-in function goes through. */
export const CHAR = 1 / 64;
export const ITEM = 1 / 4;
/** For a character that the processor only compares. */
export const PLAIN_CHAR = 1 / 1_024;
/** Joining strings copies nothing, but their next use may. */
const JOINED_CHAR = 1 / 2_048;
/** V8 may allocate a thousand slots when an object gets a new numeric key. */
const NUMBER_KEY_STEPS = 16;
/** Reading such a string as a BigInt takes more than linear time. */
const LONG_NUMBER = /^\s*[-+]?\d{400}/;
/** Every object inherits these, frozen, which would make an assignment fail. */
const INHERITED = ["toString", "valueOf"];

const STOP = new Error("the procedure went over a limit");

export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** Characters of a string, items of anything else. */
export function lengthOf(value: unknown): number {
  if (typeof value === "string" || Array.isArray(value)) return value.length;
  if (types.isMap(value) || types.isSet(value)) return value.size;
  return isObject(value) ? Object.keys(value).length : 0;
}

export class Meter {
  steps = 0;
  /** The source line of the statement that began last. */
  line = 0;
  /**
   * Why the call was aborted, if it was. Every further step throws, so the procedure cannot catch the error and
   * continue.
   */
  overrun: string | undefined;
  #depth = 0;

  reset(): void {
    this.steps = this.line = this.#depth = 0;
    this.overrun = undefined;
  }

  stop(why: string): never {
    this.overrun ??= `${why}, near line ${this.line}`;
    throw STOP;
  }

  spend(steps: number): void {
    if (this.overrun !== undefined) throw STOP;
    // A procedure's arguments can make `steps` negative or NaN.
    if (steps > 0) this.steps = Math.min(this.steps + steps, MAX_STEPS + 1);
    if (this.steps > MAX_STEPS) this.stop(`it takes more than ${MAX_STEPS} steps`);
  }

  enter(): void {
    this.spend(1);
    if (++this.#depth > MAX_DEPTH) this.stop(`its calls are more than ${MAX_DEPTH} deep`);
  }

  leave(): void {
    this.#depth--;
  }

  /** Charges for going through a value once. */
  chargeScan(value: unknown): void {
    this.spend(lengthOf(value) * (typeof value === "string" ? CHAR : ITEM));
  }

  /**
   * Charges for all that is in a value. Built-in functions recurse, and where their stack ends differs between
   * machines.
   */
  chargeDeepScan(value: unknown, depth = 0): void {
    this.spend(1 + (typeof value === "string" ? value.length * CHAR : 0));
    if (!isObject(value)) return;
    if (depth >= MAX_DEPTH) this.stop(`a value is more than ${MAX_DEPTH} levels deep`);
    if (Array.isArray(value)) for (const item of value) this.chargeDeepScan(item, depth + 1);
    else
      for (const [key, item] of Object.entries(value)) {
        this.chargeScan(key);
        this.chargeDeepScan(item, depth + 1);
      }
  }

  /** Charges for a string that is compared, hashed or read as a number. */
  chargeOperand<T>(value: T): T {
    if (typeof value === "string") this.spend(value.length * (LONG_NUMBER.test(value) ? 1 : CHAR));
    return value;
  }

  /** Checks the size of a BigInt shift before its result is allocated. */
  shift<T>(bits: T): T {
    if (typeof bits === "bigint" && (bits > BIGINT_BITS || bits < -BIGINT_BITS))
      this.stop(`a BigInt is shifted by more than ${BIGINT_BITS} bits`);
    return this.chargeOperand(bits);
  }

  /**
   * Sets a property. Invariant: every array slot has been charged, so scanning an array cannot exceed the step limit.
   */
  set(target: Record<string, unknown>, key: string, value: unknown): void {
    if (Array.isArray(target)) {
      const given = key === "length" ? Number(value) : value;
      const length = key === "length" ? Number(given) : Number(key) + 1;
      this.spend((length - target.length) * ITEM);
      target[key] = given;
      return;
    }
    const isNew = !Object.hasOwn(target, key);
    if (isNew && Number.isInteger(Number(key))) this.spend(NUMBER_KEY_STEPS);
    if (!isNew || !INHERITED.includes(key)) target[key] = value;
    else Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
  }

  /** Examines the result of an operator, which can double a size in one step. */
  chargeResult<T>(value: T): T {
    if (typeof value === "string") {
      if (value.length > MAX_CHARS) this.stop(`a string has more than ${MAX_CHARS} characters`);
      this.spend(value.length * JOINED_CHAR);
    } else if (typeof value === "bigint" && (value >= BIGINT_BOUND || value <= -BIGINT_BOUND))
      this.stop(`a BigInt has more than ${BIGINT_BITS} bits`);
    return value;
  }
}
