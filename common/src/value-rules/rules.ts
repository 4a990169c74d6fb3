/** Matches keys to rules, and checks their values. Pure. */
import { isUtf8 } from "node:buffer";
import { asBuffer } from "../bytes.js";
import { RheaError } from "../errors.js";
import { isRangeError } from "../thrown.js";
import { ReadError } from "./json.js";
import { matcherOf } from "./key-pattern.js";
import { TooManyDivisors } from "./stand-ins.js";
import { ValueCheck, type Shared } from "./value-check.js";

/** Each value is an inclusive maximum. */
const LIMITS = { rules: 32, patternLength: 256, schemaBytes: 256 << 10, valueBytes: 256 << 10 } as const;
/** Once the checks of one write have taken this many steps, no further one starts. 8 MiB of plain JSON fit. */
const WRITE_STEPS = 6_000_000;

/** For all rules of a policy together, as stored. */
export const MAX_SCHEMA_BYTES = LIMITS.schemaBytes;

export interface ValueRule {
  /** A pattern for what follows the prefix, in which `*` stands for any text. */
  readonly keys: string;
  /** A JSON Schema, as JSON. */
  readonly schema: string;
}

/** The work that the checks of one write have taken. Start it at 0. */
export interface CheckCost {
  steps: number;
}

interface Violation {
  readonly pattern: string;
  readonly reason: string;
}

/** Keys are given without the policy's prefix. */
export interface ValueRules {
  /** Roughly the memory that they take. */
  readonly bytes: number;
  /** The pattern of the first rule that applies to the key. */
  patternFor(key: string): string | undefined;
  /**
   * The first rule that refuses the value. The reason never quotes the value, which may be a secret. Throws
   * BATCH_TOO_LARGE if earlier values have used up `cost`.
   */
  violation(key: string, value: Uint8Array, cost?: CheckCost): Violation | undefined;
}

function refuse(why: string): never {
  throw new RheaError("INVALID_ARGUMENT", why);
}

function compileRule({ keys, schema }: ValueRule, shared: Shared) {
  if (keys === "" || keys.length > LIMITS.patternLength)
    refuse(`a rule's pattern has ${keys.length} characters; 1 to ${LIMITS.patternLength} are allowed`);
  try {
    return { pattern: keys, matches: matcherOf(keys), check: new ValueCheck(schema, shared) };
  } catch (cause) {
    const subject = cause instanceof ReadError || cause instanceof TooManyDivisors ? "it " : "";
    const why = isRangeError(cause) ? "it is nested too deeply" : subject + RheaError.from(cause).message.slice(0, 500);
    throw new RheaError("INVALID_ARGUMENT", `the schema of rule ${JSON.stringify(keys)} is refused: ${why}`, { cause });
  }
}

function reasonAgainst(check: ValueCheck, value: Uint8Array, cost: CheckCost): string | undefined {
  if (value.length > LIMITS.valueBytes) return `it has ${value.length} bytes, and rules check ${LIMITS.valueBytes}`;
  const text = asBuffer(value).toString();
  if (text.includes("\ufffd") && !isUtf8(value)) return "it is not UTF-8 text";
  if (cost.steps > WRITE_STEPS) return "it matches too many rules that are costly to check";
  return check.reasonAgainst(text, cost);
}

/** Throws INVALID_ARGUMENT, naming the rule, if a schema is invalid or exceeds a limit. */
export function compileRules(rules: readonly ValueRule[]): ValueRules {
  if (rules.length > LIMITS.rules) refuse(`there are ${rules.length} rules; ${LIMITS.rules} are allowed`);
  const bytes = rules.reduce((sum, { schema }) => sum + Buffer.byteLength(schema), 0);
  if (bytes > LIMITS.schemaBytes) refuse(`the schemas have ${bytes} bytes; ${LIMITS.schemaBytes} are allowed`);
  const shared: Shared = { patterns: new Map(), used: { states: 0 } };
  const compiled = rules.map((rule) => compileRule(rule, shared));
  return {
    bytes: compiled.reduce((sum, { check }) => sum + check.bytes, 300 * shared.used.states),
    patternFor: (key) => compiled.find(({ matches }) => matches(key))?.pattern,
    violation(key, value, cost = { steps: 0 }) {
      const before = cost.steps;
      const own = { steps: 0 };
      for (const { pattern, matches, check } of compiled) {
        if (!matches(key)) continue;
        if (before > WRITE_STEPS)
          throw new RheaError(
            "BATCH_TOO_LARGE",
            "these values take too long to check against their rules: write fewer at once",
          );
        const reason = reasonAgainst(check, value, own);
        cost.steps = before + own.steps;
        if (reason !== undefined) return { pattern, reason };
      }
      return undefined;
    },
  };
}
