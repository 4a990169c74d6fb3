/** Compares the terminal sessions in a page with a real run, in which times, IDs and ports differ. */
import assert from "node:assert/strict";

/** Values that differ in every run: how a page writes each kind, and what a run may print instead. */
const VARIABLES: readonly { readonly shown: RegExp; readonly actual?: RegExp }[] = [
  { shown: /\d{4}-\d\d-\d\dT[\d:.]+Z/ },
  { shown: /\d\d:\d\d:\d\d/ },
  { shown: /\d{8}T\d{9}Z-[0-9a-f]{8}/ }, // a restore point
  { shown: /127\.0\.0\.1:\d+/ },
  { shown: /\b\d{4,}\b/, actual: /\d+/ }, // a process or cluster ID
];
const VARIABLE = new RegExp(VARIABLES.map(({ shown }) => shown.source).join("|"), "g");
const TOKEN = new RegExp(`(${VARIABLE.source})|^\\.{3}\\n|\\.{3}|[^\\w\\s]`, "gm");

/** Column widths depend on the values, so blanks and empty lines do not count. */
function normalize(text: string): string {
  const lines = text.split("\n").map((line) => line.trim().replace(/\s+/g, " "));
  return lines.map((line) => line && `${line}\n`).join("");
}

/** Splits a `console` block at its prompts. */
export function commandsOf(code: string): { command: string; shown: string }[] {
  assert.ok(code.startsWith("$ "), `a console block must begin with a prompt:\n${code}`);
  return code
    .split(/^\$ /m)
    .slice(1)
    .map((step) => ({ command: step.slice(0, step.indexOf("\n")), shown: step.slice(step.indexOf("\n")) }));
}

/** Remembers what the run printed in place of each of the page's variable values. */
export class Transcript {
  readonly #actual = new Map<string, string>();

  /** Whether `shown` describes all of `output`. `...` stands for part of a line, or if alone, for any lines. */
  matches(shown: string, output: string): boolean {
    const variables: string[] = [];
    const pattern = normalize(shown).replace(TOKEN, (token, variable?: string) => {
      if (token === "...\n") return "(?:.*\n)*?";
      if (variable === undefined) return token === "..." ? ".*" : `\\${token}`;
      variables.push(variable);
      const kind = VARIABLES.find((each) => each.shown.test(variable));
      assert.ok(kind);
      return `(${(kind.actual ?? kind.shown).source})`;
    });
    const found = new RegExp(`^${pattern}$`).exec(normalize(output));
    if (found === null) return false;
    for (const [at, variable] of variables.entries()) this.#actual.set(variable, found[at + 1] ?? "");
    return true;
  }

  /** Puts this run's values into a command. Throws for one that was never printed, so the page's PID is never used. */
  localize(command: string): string {
    return command.replace(
      VARIABLE,
      (shown) => this.#actual.get(shown) ?? assert.fail(`no earlier output shows ${shown}, which is in: ${command}`),
    );
  }
}
