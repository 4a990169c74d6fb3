/** Computes shell completions from the command tree, without contacting a cluster. */
import type { Argument, Command, Option } from "commander";

/** The hidden command that shells call. The protocol is Cobra's, which kubectl also expects of its plugins. */
export const COMPLETE = "__complete";
const [WITH_FILES, WITHOUT_FILES] = [":0", ":4"];

/** Words with their descriptions, or names of files, which the shell knows better. */
type Candidates = readonly (readonly [word: string, description?: string])[] | "files";

function optionsOf(command: Command): Option[] {
  const inherited = command.parent === null ? [] : optionsOf(command.parent);
  const own = command.createHelp().visibleOptions(command);
  return [...own, ...inherited.filter(({ long }) => !own.some((option) => option.long === long))];
}

function optionNamed(command: Command, word: string): Option | undefined {
  return optionsOf(command).find(({ short, long }) => word === short || word === long);
}

function valuesOf(parameter: Option | Argument | undefined): Candidates {
  if (parameter === undefined) return [];
  if (parameter.argChoices !== undefined) return parameter.argChoices.map((choice) => [choice]);
  const placeholder = "flags" in parameter ? parameter.flags : `<${parameter.name()}>`;
  return /<(?:path|file|dir)>/.test(placeholder) ? "files" : [];
}

function candidatesOf(program: Command, before: readonly string[], current: string): Candidates {
  let command = program;
  let argumentCount = 0;
  let needsValue: Option | undefined;
  for (const word of before) {
    if (needsValue !== undefined) needsValue = undefined;
    else if (word === "--") return "files";
    else if (/^-./.test(word)) {
      const option = optionNamed(command, word);
      if (option?.required === true) needsValue = option;
    } else {
      const child = command.commands.find((one) => one.name() === word);
      if (child === undefined) argumentCount++;
      else if (argumentCount === 0) command = child;
    }
  }
  if (needsValue !== undefined) return valuesOf(needsValue);
  const [, name] = /^(--[^=]+)=/.exec(current) ?? [];
  if (name !== undefined) {
    const values = valuesOf(optionNamed(command, name));
    return values === "files" ? values : values.map(([value]) => [`${name}=${value}`]);
  }
  if (current.startsWith("-"))
    return optionsOf(command).map(({ long, short, description }) => [long ?? short ?? "", description]);
  const children = command.createHelp().visibleCommands(command);
  if (children.length > 0 && argumentCount === 0) return children.map((child) => [child.name(), child.description()]);
  const last = command.registeredArguments.at(-1);
  return valuesOf(command.registeredArguments[argumentCount] ?? (last?.variadic === true ? last : undefined));
}

/**
 * Answers a shell: a line `word TAB description` for each candidate, then one that says whether files fit too.
 * `words` follow the program's name; the last is the one being typed, and may be empty.
 */
export function renderCandidates(program: Command, words: readonly string[]): string {
  const current = words.at(-1) ?? "";
  const candidates = candidatesOf(program, words.slice(0, -1), current);
  if (candidates === "files") return `${WITH_FILES}\n`;
  const lines = candidates.filter(([word]) => word.startsWith(current)).map((parts) => `${parts.join("\t")}\n`);
  return `${lines.join("")}${WITHOUT_FILES}\n`;
}
