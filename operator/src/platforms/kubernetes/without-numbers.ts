/** Replaces every number with 0, to compare status messages regardless of counts and times. */
export function withoutNumbers(text: string): string {
  return text.replace(/\d+(\.\d+)?/g, "0");
}
