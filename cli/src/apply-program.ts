/** The options of `rheactl diff` and `rheactl apply`. Their code is in `apply/`, and is loaded when one runs. */
import type { Command } from "commander";
import { collect, lazy, type Runner } from "./commands/context.js";

function withDocuments(command: Command): Command {
  return command
    .requiredOption(
      "-f, --file <path>",
      "a file or folder with RheaData and their ConfigMaps and Secrets, repeatable; - is standard input",
      collect,
    )
    .option("-R, --recursive", "also read the subfolders of a folder")
    .option(
      "--cluster-name <name>",
      "the cluster's name, which the documents must match; default: from its cluster.json",
    )
    .option("--keyspace-dir <dir>", "for a keyspace with TLS: the endpoints, ca.crt, tls.crt and tls.key of its Secret")
    .option("--delete", "treat the objects as deleted; their keys stay unless deletionPolicy is Delete");
}

export function addApplyCommands(program: Command, run: Runner): void {
  withDocuments(program.command("diff"))
    .description("show how the cluster differs from RheaData documents; values from Secrets are hidden")
    .option("--exit-code", "exit with 1 if there are differences")
    .action(run(lazy(async () => (await import("./apply/apply.js")).diff)));
  withDocuments(program.command("apply"))
    .description("write each RheaData document in one transaction, and prune the keys that it no longer declares")
    .option("--force", "take over objects from an operator that no longer manages them")
    .action(run(lazy(async () => (await import("./apply/apply.js")).apply)));
}
