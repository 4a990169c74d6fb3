/** The code of a document, and a place where it runs as a user's program would. Tests only. */
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const inClone = (path: string): string => fileURLToPath(new URL(`../../${path}`, import.meta.url));

export interface Block {
  readonly language: string;
  /** What follows the language on the fence; empty if nothing does. */
  readonly file: string;
  /** Of the opening fence, from 1. */
  readonly line: number;
  readonly code: string;
}

/** The fenced blocks of a Markdown file of the clone. */
export function blocksOf(page: string): Block[] {
  const text = readFileSync(inClone(page), "utf8");
  return [...text.matchAll(/^ *```(\w*) *([^\n]*)\n(.*?)^ *```$/gms)].map((found) => {
    const [, language = "", file = "", code = ""] = found;
    return { language, file, code, line: text.slice(0, found.index).split("\n").length };
  });
}

/**
 * Lets programs in a folder import the built packages. Returns a line for them to begin with: it keeps all their files
 * in that folder.
 */
export function prepareFolder(folder: string): string {
  symlinkSync(inClone("node_modules"), join(folder, "node_modules"));
  return `process.chdir(process.env.XDG_STATE_HOME = ${JSON.stringify(folder)});\n`;
}
