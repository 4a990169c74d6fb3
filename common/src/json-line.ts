/** JSON allows these in a string, but some readers end a line at them, and terminals execute the C1 controls. */
const UNSAFE = /[\u007f-\u009f\u2028\u2029]/g;

/** As `JSON.stringify`, but the result has no control character or Unicode line separator. */
export function jsonLine(value: unknown): string {
  return JSON.stringify(value).replace(UNSAFE, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
