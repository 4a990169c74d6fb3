/** Walks every flag and argument of `rheactl` and `kubectl rhea`, so that a new one cannot be left out. */
import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";
import type { Command, Option } from "commander";
import { runProgram, withChildren } from "./command-line.js";
import type { CliEnvironment } from "./environment.js";
import { pathOf, takesDuration } from "./flag-rules.js";
import type { PluginEnvironment } from "./kubernetes/context.js";
import { buildPlugin } from "./kubernetes/plugin.js";
import { buildProgram } from "./program.js";
import { rheactl } from "./testing/command-run.js";

/** An empty value selects what these read, or is data. */
const TAKES_EMPTY = new Set([
  ...["scan", "export", "locks", "regions", "backup scan", "watch"].flatMap((command) =>
    ["--prefix", "--start", "--end"].map((flag) => `${command} ${flag}`),
  ),
  ...["watch key|args", "ls prefix", "du prefix", "put value", "append value", "txn operations", "execute --args"],
  ...["lock command", "lock --context", "bench --prefix", "check --prefix"],
]);
/** With what else a command needs before it looks at its own flags. */
const REFUSES_EMPTY_ITSELF = new Map([
  ["del", []],
  ["restore", ["--from=/rhea-absent"]],
  ["user add", []],
  ["user set", []],
]);

const environment = { cwd: "/" } as CliEnvironment;
const PROGRAMS = {
  rheactl: () => buildProgram(environment),
  "kubectl rhea": () => buildPlugin({ cli: environment } as PluginEnvironment, () => undefined),
};

/** Parses a line without running its command. Returns the error output. */
async function parse(program: Command, args: readonly string[]): Promise<string> {
  const stderr = new PassThrough();
  for (const command of withChildren(program)) if (command.commands.length === 0) command.action(() => undefined);
  await runProgram(program, args, { ...environment, stderr });
  return text(stderr.end());
}

const valueOf = ({ argChoices }: Pick<Option, "argChoices">, at = 0): string => argChoices?.[at] ?? `${at + 1}s`;

/** A line for the command with `flags`, and whatever else it requires. A group's flags go with its first command. */
function lineOf(command: Command, flags: readonly string[], emptyArgument?: string): string[] {
  const [first] = command.commands;
  if (first !== undefined) return [...flags, ...lineOf(first, [])];
  const required = command.options
    .filter(({ mandatory, long }) => mandatory && !flags.some((flag) => flag.startsWith(`${long}=`)))
    .map((option) => `${option.long}=${valueOf(option)}`);
  const last = command.registeredArguments.findIndex((one) => one.name() === emptyArgument);
  const words = command.registeredArguments
    .filter((one, at) => one.required || at <= last)
    .map((one) => (one.name() === emptyArgument ? "" : valueOf(one)));
  return [...pathOf(command).split(" "), ...required, ...flags, ...words];
}

for (const [title, build] of Object.entries(PROGRAMS))
  describe(`every command of ${title} @slow`, function () {
    this.timeout(60_000);
    const commands = withChildren(build());
    const flags = commands.flatMap((command) =>
      command.options
        .filter(({ required }) => required)
        .map((option) => ({ command, option, flag: `--${option.name()}` })),
    );

    it("refuses an empty flag, unless it only reads or is data", async () => {
      for (const { command, flag } of flags) {
        const [path, line] = [pathOf(command), lineOf(command, [`${flag}=`])];
        const err = await parse(build(), line);
        if (TAKES_EMPTY.has(`${path} ${flag}`)) assert.equal(err, "", line.join(" "));
        else if (err !== "") assert.match(err, /INVALID_ARGUMENT: .*(is empty|Allowed choices)/, line.join(" "));
        else {
          const others = REFUSES_EMPTY_ITSELF.get(path) ?? assert.fail(`${line.join(" ")} is taken`);
          assert.match((await rheactl([...line, ...others])).err, /INVALID_ARGUMENT: .*empty/, line.join(" "));
        }
      }
    });

    it("refuses an empty argument, unless it only reads or is data", async () => {
      for (const command of commands)
        for (const name of command.registeredArguments.map((one) => one.name())) {
          const isTaken = TAKES_EMPTY.has(`${pathOf(command)} ${name}`) || name === "arguments";
          const err = await parse(build(), lineOf(command, [], name));
          assert.match(err, isTaken ? /^$/ : /is empty|Allowed choices/, `${pathOf(command)} ${name}`);
        }
    });

    it("keeps both values of a repeated flag or refuses it, except that a later timeout or format overrides", async () => {
      for (const { command, option, flag } of flags) {
        const [program, values] = [build(), [valueOf(option, 0), valueOf(option, 1)]];
        const line = lineOf(
          command,
          values.map((value) => `${flag}=${value}`),
        );
        const err = await parse(program, line);
        const parsed = withChildren(program).find((one) => pathOf(one) === pathOf(command));
        if (err === "") assert.deepEqual(parsed?.getOptionValue(option.attributeName()), values, line.join(" "));
        else if (["--output", "--timeout"].includes(flag)) assert.match(err, /the last value overrides/);
        else assert.match(err, /INVALID_ARGUMENT: .*more than once/, line.join(" "));
      }
    });

    it("takes no time without a unit", async () => {
      for (const { command, flag } of flags.filter(({ option }) => takesDuration(option))) {
        const line = lineOf(command, [`${flag}=30`]);
        assert.match(await parse(build(), line), /30 has no unit/, line.join(" "));
      }
    });
  });
