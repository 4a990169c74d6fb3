/** Finds the part of a line that has changed, and shortens a long line around it. */
import type { DifferenceLine } from "../api.js";

/** Unchanged characters that stay on each side of the change, and in a line without one. */
const CONTEXT_CHARACTERS = 80;

const head = (characters: readonly string[], count: number): string =>
  characters.length > count ? `${characters.slice(0, count).join("")}…` : characters.join("");

const tail = (characters: readonly string[], count: number): string =>
  characters.length > count ? `…${characters.slice(-count).join("")}` : characters.join("");

export const contextLine = (text: string): DifferenceLine => ({
  sign: " ",
  text: head(Array.from(text), 2 * CONTEXT_CHARACTERS),
});

/** `other` is the line that it replaces, or that replaces it. */
export function changedLine(sign: "+" | "-", text: string, other: string | undefined): DifferenceLine {
  if (other === undefined) return { sign, text };
  const [own, others] = [Array.from(text), Array.from(other)];
  const shortest = Math.min(own.length, others.length);
  let [start, trailing] = [0, 0];
  while (start < shortest && own[start] === others[start]) start++;
  while (start + trailing < shortest && own.at(-1 - trailing) === others.at(-1 - trailing)) trailing++;
  const end = own.length - trailing;
  const [before, changed] = [tail(own.slice(0, start), CONTEXT_CHARACTERS), own.slice(start, end).join("")];
  const shown = before + changed + head(own.slice(end), CONTEXT_CHARACTERS);
  return { sign, text: shown, changed: [before.length, before.length + changed.length] };
}
