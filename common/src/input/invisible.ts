/**
 * Names for the characters that look like a space, or like nothing, and arrive with text pasted from web pages and
 * chat.
 */

const INVISIBLE = /(?![ \t\r\n])[\p{Z}\p{Cc}\p{Cf}]/u;

const NAMES: Readonly<Record<string, string>> = {
  "0000": "a NUL character",
  "00A0": "a no-break space",
  "00AD": "a soft hyphen",
  "2009": "a thin space",
  "200B": "a zero-width space",
  "2028": "a line separator",
  "2029": "a paragraph separator",
  "202F": "a narrow no-break space",
  "3000": "an ideographic space",
  FEFF: "a byte order mark",
};

/**
 * Finds the first invisible character other than space, tab, CR and LF. Its name reads like "a no-break space
 * (U+00A0)". config.ts looks for the "U+" to avoid naming a character twice.
 */
export function findInvisible(text: string): { readonly index: number; readonly name: string } | undefined {
  const match = INVISIBLE.exec(text);
  if (match === null) return undefined;
  const hex = (match[0].codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
  const kind = /\p{Z}/u.test(match[0]) ? "a Unicode space" : "an invisible character";
  return { index: match.index, name: `${NAMES[hex] ?? kind} (U+${hex})` };
}

/**
 * A suffix for a message that refuses `text`: "; it contains a no-break space (U+00A0)", or "" if all of it is visible.
 */
export function invisibleHint(text: string): string {
  const found = findInvisible(text);
  return found === undefined ? "" : `; it contains ${found.name}`;
}
