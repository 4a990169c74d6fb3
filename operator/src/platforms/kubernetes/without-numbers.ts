/** A text with each number as 0: it stays the same while only counts and times move. */
export function withoutNumbers(text: string): string {
  return text.replace(/\d+(\.\d+)?/g, "0");
}
