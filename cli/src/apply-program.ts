/** The options of `rheactl diff` and `rheactl apply`. Their code is in `apply/`, and is loaded when one runs. */
import { Option, type Command } from "commander";
import { RheaError } from "@rhea/common";
import type { Options } from "./apply/apply.js";
import type { DiffFlags } from "./history/versions.js";
import { collect, lazy, type CommandContext, type Runner } from "./commands/context.js";

function withDocuments(command: Command, isRequired: boolean): Command {
  const help = "a file or folder with RheaData and their ConfigMaps and Secrets, repeatable; - is standard input";
  return command
    .addOption(new Option("-f, --file <path>", help).argParser(collect).makeOptionMandatory(isRequired))
    .option("-R, --recursive", "also read the subfolders of a folder")
    .option(
      "--cluster-name <name>",
      "the cluster's name, which the documents must match; default: from its cluster.json",
    )
    .option("--keyspace-dir <dir>", "for a keyspace with TLS: the endpoints, ca.crt, tls.crt and tls.key of its Secret")
    .option("--delete", "treat the objects as deleted; their keys stay unless deletionPolicy is Delete");
}

async function diff(
  context: CommandContext,
  key: string | undefined,
  flags: Partial<Options> & DiffFlags,
): Promise<void> {
  const { from, to, file } = flags;
  if (key !== undefined && Object.keys(flags).every((name) => ["from", "to", "exitCode"].includes(name)))
    return (await import("./history/versions.js")).diffVersions(context, key, flags);
  if (file !== undefined && (key ?? from ?? to) === undefined)
    return (await import("./apply/apply.js")).diff(context, { ...flags, file });
  throw new RheaError("INVALID_ARGUMENT", "diff: give either -f and its flags, or a key with at most --from and --to");
}

export function addApplyCommands(program: Command, run: Runner): void {
  withDocuments(program.command("diff [key]"), false)
    .description(
      "compare the cluster with RheaData documents, or two versions of a key; values from Secrets are hidden",
    )
    .option("--from <version>", "with a key: the earlier version; default: the one before --to")
    .option("--to <version>", "with a key: the later version; default: the newest")
    .option("--exit-code", "exit with 1 if there are differences")
    .action(run(diff));
  withDocuments(program.command("apply"), true)
    .description("write each RheaData document in one transaction, and prune the keys that it no longer declares")
    .option("--force", "take over objects from an operator that no longer manages them")
    .action(run(lazy(async () => (await import("./apply/apply.js")).apply)));
}
