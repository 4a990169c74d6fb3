/** Values and schemas as the readers return them. */
import { positionAt } from "../input/file-error.js";
import { Decimal, exactNumber } from "./decimal.js";

export type Json = null | boolean | number | Decimal | string | Json[] | JsonObject;
export interface JsonObject {
  [key: string]: Json;
}

export interface Document {
  readonly value: Json;
  /** Whether it has a number that no double holds. */
  readonly hasDecimals: boolean;
  /** Of its text. Infinity for YAML, whose aliases can make a short text large. */
  readonly length: number;
}

/** Each is an inclusive maximum. */
export const READ_LIMITS = { depth: 512, numberLength: 400, exponentDigits: 9 } as const;
const LONG_EXPONENT = new RegExp(`e[-+]?\\d{${READ_LIMITS.exponentDigits + 1}}`, "i");

/** Text that cannot be read. The message has the position, and quotes nothing. */
export class ReadError extends Error {
  constructor(language: "JSON" | "YAML", text: string, offset: number, cause: string) {
    const { line, column } = positionAt(text, offset);
    super(`is not valid ${language}: ${cause} at line ${line}, column ${column}`);
  }
}

/** Undefined beyond {@link READ_LIMITS}. */
export function numberIn(source: string): number | Decimal | undefined {
  const isTooLong = source.length > READ_LIMITS.numberLength || (source.length > 11 && LONG_EXPONENT.test(source));
  return isTooLong ? undefined : exactNumber(source);
}

export const isNumber = (json: unknown): json is number | Decimal =>
  typeof json === "number" || json instanceof Decimal;

export const isContainer = (json: unknown): json is Json[] | JsonObject =>
  typeof json === "object" && json !== null && !(json instanceof Decimal);

export const isObject = (json: unknown): json is JsonObject => isContainer(json) && !Array.isArray(json);

/** Assignment would set the prototype for the name `__proto__`. */
export function setProperty(object: JsonObject, name: string, value: Json): void {
  if (name !== "__proto__") object[name] = value;
  else Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true });
}

/** The number of JSON values in one, with itself. */
export function countNodes(json: unknown): number {
  return isContainer(json) ? Object.values(json).reduce((sum: number, child) => sum + countNodes(child), 1) : 1;
}

/** A copy in which every number is replaced. */
export function mapNumbers(json: Json, replace: (number: number | Decimal) => number): Json {
  if (isNumber(json)) return replace(json);
  if (Array.isArray(json)) return json.map((item) => mapNumbers(item, replace));
  if (!isObject(json)) return json;
  return Object.fromEntries(Object.entries(json).map(([name, child]) => [name, mapNumbers(child, replace)]));
}
