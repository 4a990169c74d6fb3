/** A schema's regular expressions, on RE2, which takes at most one step for each state and character. */
import { RE2JS } from "re2js";
import { spend } from "./budget.js";

/** `states` is for all patterns of a policy. Compiling and memory are proportional to it. */
const LIMITS = { length: 8_192, states: 50_000 } as const;
/** What a pattern and a Unicode class take beyond their instructions. */
const EXTRA_STATES = { pattern: 30, unicodeClass: 100 } as const;
const TOKEN =
  /\\Q.*?(?:\\E|$)|\\[pPux]\{[^}]*\}|\\.|\[\^?(?:\[:\w+:\]|\\.|[^\\\]])*\]|\(\?<?[=!]|\{\d+(?:,\d*)?\}|./gsu;
const LOOKAHEADS = ["(?=", "(?!"];
/** RE2's own dot also matches a carriage return. */
const DOT = "[^\\n\\r\\u2028\\u2029]";
/** RE2 knows general categories only by their short names. */
const CATEGORIES = new Map(
  Object.entries({
    Letter: "L",
    Lowercase_Letter: "Ll",
    Uppercase_Letter: "Lu",
    Mark: "M",
    Number: "N",
    Decimal_Number: "Nd",
    digit: "Nd",
    Punctuation: "P",
    Symbol: "S",
    Currency_Symbol: "Sc",
    Separator: "Z",
    Control: "Cc",
  }),
);
const PROPERTY = /\\([pP])\{(?:(?:Script|sc|General_Category|gc)=)?(\w+)\}|\\./gs;

export interface Pattern {
  test(text: string): boolean;
}

const opensGroup = (token: string): boolean => token.startsWith("(");
const isCount = (token: string): boolean => token.length > 1 && token.startsWith("{");

/** An estimate, because compiling a short pattern with large counts already takes long. */
function statesOf(tokens: readonly string[]): number {
  const outer: number[] = [];
  let [states, last] = [0, 0];
  for (const token of tokens)
    if (opensGroup(token)) {
      outer.push(states);
      states = 0;
    } else if (token === ")") [states, last] = [(outer.pop() ?? 0) + states + 2, states + 2];
    else if (isCount(token)) states += (last + 1) * Math.max(...token.slice(1, -1).split(",").map(Number));
    else {
      last = token.startsWith("\\Q") ? token.length : 1;
      states += last + (token.length >> 4);
    }
  return outer.reduce((sum, each) => sum + each, states);
}

/** The position of the first token from `start` on that is outside all groups and in `wanted`, or -1. */
function findUngrouped(tokens: readonly string[], start: number, wanted: string): number {
  for (let [at, depth] = [start, 0]; at < tokens.length; at++) {
    const token = tokens[at] ?? "";
    if (depth === 0 && token === wanted) return at;
    depth += opensGroup(token) ? 1 : token === ")" ? -1 : 0;
  }
  return -1;
}

function compilePlain(tokens: readonly string[]): Pattern {
  if (tokens.some((token) => LOOKAHEADS.includes(token))) throw new Error("it can look ahead only right after ^");
  const hasDotAll = /\(\?[imU]*s/.test(tokens.join(""));
  const source = tokens
    .map((token) => (token === "." && !hasDotAll ? DOT : token))
    .join("")
    .replace(PROPERTY, (escape, p?: string, name: string = "") =>
      p ? `\\${p}{${CATEGORIES.get(name) ?? name}}` : escape,
    );
  const pattern = RE2JS.compile(RE2JS.translateRegExp(source), RE2JS.LOOKBEHINDS);
  const states = pattern.programSize();
  const counts = tokens.filter(isCount).length;
  // A text of n characters reaches only the first n copies of a repeated character. That does not hold for a group,
  // which may match nothing.
  const repeatsGroups =
    source.includes("\\Q") ||
    tokens.some((token, at) => isCount(token) && /^(?:\)|\^|\$|\\[bBAz])$/.test(tokens[at - 1] ?? ""));
  const reachable = (length: number): number =>
    repeatsGroups ? states : Math.min(states, 2 * tokens.length + 2 * counts * length);
  return {
    test(text) {
      spend(10 + (states >> 5) + ((text.length + 1) * (reachable(text.length) + 4)) / 3);
      // RE2's `test` would keep a cache of up to 8 MB for each pattern.
      return pattern.matcher(text).find();
    },
  };
}

/** RE2 cannot look ahead, but `^(?!a)(?=b)c` is the same as `^b` and `^c` without `^a`. */
function compileTokens(tokens: readonly string[]): Pattern {
  const conditions: { readonly pattern: Pattern; readonly isWanted: boolean }[] = [];
  let at = 1;
  const isAnchored = tokens[0] === "^" && findUngrouped(tokens, 0, "|") < 0;
  while (isAnchored && LOOKAHEADS.includes(tokens[at] ?? "")) {
    const end = findUngrouped(tokens, at + 1, ")");
    if (end < 0 || /^[*+?{]/.test(tokens[end + 1] ?? "")) break;
    const pattern = compilePlain(["^", "(?:", ...tokens.slice(at + 1, end), ")"]);
    conditions.push({ pattern, isWanted: tokens[at] === "(?=" });
    at = end + 1;
  }
  const rest = compilePlain(tokens.toSpliced(1, at - 1));
  if (conditions.length === 0) return rest;
  return { test: (text) => conditions.every((each) => each.pattern.test(text) === each.isWanted) && rest.test(text) };
}

/** Adds the pattern's size to `used`. Throws if it is invalid, refers back, or exceeds a limit. */
export function compilePattern(source: string, used: { states: number }): Pattern {
  if (source.length > LIMITS.length) throw new Error(`it has over ${LIMITS.length} characters`);
  const tokens = source.match(TOKEN) ?? [];
  const parts = 1 + tokens.filter((token) => LOOKAHEADS.includes(token)).length;
  // The copies of a repeated class share its ranges.
  const states = statesOf(tokens) + EXTRA_STATES.unicodeClass * (source.match(/\\p/gi)?.length ?? 0);
  // Case folding makes a class several times as slow to compile.
  used.states += parts * EXTRA_STATES.pattern + states * (/\(\?[msU]*i/.test(source) ? 4 : 1);
  if (used.states > LIMITS.states) throw new Error("the patterns are too many, or repeat too much");
  return compileTokens(tokens);
}
