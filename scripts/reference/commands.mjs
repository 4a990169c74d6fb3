// Commands and their flags, as a reference page.
import { VERSION } from "../../common/src/version.ts";
import { buildPlugin } from "../../cli/src/kubernetes/plugin.ts";
import { buildProgram } from "../../cli/src/program.ts";
import { operatorCommand } from "../../operator/src/bin/operator-command.ts";
import { localCommand } from "../../operator/src/local-cli/command.ts";
import { code, page, prose, sentence, table } from "./markdown.mjs";

/** @typedef {ReturnType<typeof buildProgram>} Command */

/** Only a command's action uses the environment, and no action runs here. */
const NO_ENVIRONMENT = /** @type {never} */ ({ cli: {} });
const PROGRAMS = [
  localCommand(),
  buildProgram(NO_ENVIRONMENT).version(VERSION),
  buildPlugin(NO_ENVIRONMENT, () => undefined)
    .name("kubectl rhea")
    .version(VERSION),
  operatorCommand({}),
];

/** @type {(command: Command) => string} */
const pathOf = (command) => (command.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name());

/** @type {(command: Command) => Command[]} */
const descendants = (command) => command.commands.flatMap((child) => [child, ...descendants(child)]);

/** @param {Command} command */
function usageOf(command) {
  const operands = command.registeredArguments.map((operand) => {
    const name = operand.name() + (operand.variadic ? "..." : "");
    return operand.required ? `<${name}>` : `[${name}]`;
  });
  return code([pathOf(command), ...operands].join(" "));
}

/** The described arguments of a command, and the options that its parent does not have too. */
function optionsTable(/** @type {Command} */ command) {
  const options = command.options
    .filter(({ hidden, flags }) => !hidden && !command.parent?.options.some((other) => other.flags === flags))
    .map(({ flags, mandatory, defaultValue, description, argChoices }) => [
      code(flags),
      code(defaultValue) || (mandatory ? "required" : ""),
      prose(description) + (argChoices ? `: ${argChoices.map(code).join(", ")}` : ""),
    ]);
  const operands = command.registeredArguments
    .filter(({ description }) => description !== "")
    .map((operand) => [code(operand.name()), code(operand.defaultValue), prose(operand.description)]);
  return table(["Option", "Default", "Description"], [...operands, ...options]);
}

/** @param {Command} program */
function programBlocks(program) {
  const commands = descendants(program);
  const rows = commands.map((command) => [
    optionsTable(command) === "" ? usageOf(command) : `[${usageOf(command)}](#${pathOf(command).replaceAll(" ", "-")})`,
    prose(command.description()),
  ]);
  return [
    `## ${program.name()}`,
    sentence(program.description()),
    optionsTable(program),
    table(["Command", "Description"], rows),
    ...commands.filter(optionsTable).flatMap((command) => [`### ${pathOf(command)}`, optionsTable(command)]),
  ];
}

export function commandsPage() {
  return page("Command line", "the programs' command definitions", [
    "This page covers [rhea](#rhea) (`npm start --` in a clone), [rheactl](#rheactl), [kubectl rhea](#kubectl-rhea) and " +
      "[rhea-operator](#rhea-operator). Each also has `--help`. See [Settings](settings.md) for the flags of `rhea-store` and " +
      "`rhea-pd`, and [Errors](errors.md) for exit codes.",
    ...PROGRAMS.flatMap(programBlocks),
  ]);
}
