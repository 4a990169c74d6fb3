/** A rule's `keys`: what follows the prefix, with `*` for any text. */

/** What a glob or a regular expression would mean otherwise, so that the rule would guard no key. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/\*\*\//, "has **/: write only *, which also stands for slashes"],
  [/[{},|]/, "lists alternatives: write one rule for each, or * in place of a brace, comma or bar of the key"],
  [/[?[\]\\^$]|^!|^\.[*+]|\.\+|[*+?@!]\(|\(\.\*/, "has a special character, but only * is one: it stands for any text"],
  [/\/$/, "ends with a slash: add * for the keys below it"],
  [/^\s|\s$/, "begins or ends with white space"],
];

/** Why this pattern would not guard the keys that it seems to name. Stores take any pattern literally. */
export function keyPatternProblem(prefix: string, pattern: string): string | undefined {
  if (prefix.endsWith("/") && pattern.startsWith(prefix)) return "repeats the prefix: name only what follows it";
  if (prefix.endsWith("/") && /^\.?\//.test(pattern)) return "begins with a slash, with which the prefix already ends";
  if (/[\p{L}\p{N}]$/u.test(prefix) && /^[\p{L}\p{N}]/u.test(pattern))
    return `names the keys ${JSON.stringify(prefix + pattern)}: end the prefix with a slash, or begin the pattern with one or with *`;
  return MISTAKES.find(([mistake]) => mistake.test(pattern))?.[1];
}

/** Never backtracks: the leftmost match of each part leaves the most room for the rest. */
export function matcherOf(pattern: string): (key: string) => boolean {
  const [first = "", ...middle] = pattern.split("*");
  const last = middle.pop();
  if (last === undefined) return (key) => key === first;
  return (key) => {
    if (!key.startsWith(first)) return false;
    let end = first.length;
    for (const part of middle) {
      const at = key.indexOf(part, end);
      if (at < 0) return false;
      end = at + part.length;
    }
    return key.length - last.length >= end && key.endsWith(last);
  };
}
