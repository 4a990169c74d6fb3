/** The command line of `rheactl offline`. Its code, in `offline/`, is loaded only when one of these commands runs. */
import type { Command } from "commander";
import { RheaError } from "@rhea/common";
import { optionalNumber, wholeNumber } from "./commands/context.js";
import type { CliEnvironment } from "./environment.js";
import type { Reporting } from "./diagnostics.js";

const WHERE = "log directory; default: DIR/log";

export function addOfflineCommands(program: Command, cli: CliEnvironment): void {
  const offline = program
    .command("offline")
    .description("inspect the directory of a stopped store or PD member, read-only");
  const log = offline.command("log").description("its write-ahead log");
  const commands = async () => {
    if (cli.offline === undefined) throw new RheaError("INVALID_ARGUMENT", "there are no offline commands here");
    return cli.offline();
  };
  const context = (isJson = false) => {
    const { output, progress } = program.opts<Pick<Reporting, "output" | "progress">>();
    return { cli, progress, output: isJson ? "json" : output };
  };
  offline
    .command("procedures <path...>")
    .description("check modules of procedures, or folders of them, before a store is told to load them")
    .action(async (paths: string[]) => (await commands()).proceduresCheck(context(), paths));
  const data = offline.command("data").description("the data of its replicas, and of former ones that it keeps");
  data
    .command("list <dir>")
    .description("list the regions that have data here")
    .action(async (dir: string) => (await commands()).dataList(context(), dir));
  data
    .command("export <dir> <kind> <id>")
    .description("print one region's data as JSON lines for import; KIND (region or kept) and ID are as shown by list")
    .option("--snapshot <file>", "for an etcd keyspace: write a snapshot file for keyspace restore instead")
    .option("--log-dir <dir>", WHERE)
    .action(async (dir: string, kind: string, id: string, options: object) =>
      (await commands()).dataExport(context(), dir, kind, wholeNumber(id, "ID"), options),
    );
  data
    .command("verify <dir>")
    .description("check every row and record, and say what to do about damage; exit code 6 if there is any")
    .option("--log-dir <dir>", WHERE)
    .action(async (dir: string, options: object) => (await commands()).dataVerify(context(), dir, options));
  offline
    .command("region")
    .description("its regions")
    .command("list <dir>")
    .description("list the regions with their members, state and place in the log")
    .option("--log-dir <dir>", WHERE)
    .option("--all", "with those that were removed")
    .action(async (dir: string, options: object) => (await commands()).regionList(context(), dir, options));
  addLogCommands(log, commands, context);
}

function addLogCommands(
  log: Command,
  commands: NonNullable<CliEnvironment["offline"]>,
  context: (isJson?: boolean) => Reporting,
): void {
  log
    .command("verify <dir>")
    .description(
      "check each segment and show what opening the log would cut or refuse; exit code 6 if anything is refused",
    )
    .option("--log-dir <dir>", WHERE)
    .action(async (dir: string, options: object) => (await commands()).logVerify(context(), dir, options));
  log
    .command("dump <dir>")
    .description(
      "print every readable frame and record; exit code 6 if some are not readable; with -o json one document per line",
    )
    .option("--log-dir <dir>", WHERE)
    .option("--group <id>", "records of one group")
    .option("--from <index>", "no entries before this index")
    .option("--to <index>", "no entries after this index")
    .option("--json", "same as -o json")
    .action(
      async (dir: string, options: Partial<Record<"logDir" | "group" | "from" | "to", string> & { json: true }>) =>
        (await commands()).logDump(context(options.json), dir, {
          logDir: options.logDir,
          group: optionalNumber(options.group, "--group"),
          from: optionalNumber(options.from, "--from"),
          to: optionalNumber(options.to, "--to"),
        }),
    );
}
