/** The command line of `restore`. Its code is in `backup/`, and is loaded when it runs. */
import { Option, type Command } from "commander";
import { withRepositoryFlags } from "./backup/repository-flags.js";
import { lazy, type Runner } from "./commands/context.js";

const HELP = `
Examples:
  rheactl restore --from s3://backups/prod
  rheactl restore --from ./backups --keyspace team-a --as team-a-copy
  rheactl restore --from ./backups --prefix users/ --at "10m ago" --if-absent
  rheactl restore --from ./backups --key users/ada --at "10m ago"

The backup and the target are checked before anything is changed. The default
margins are 1,000,000 revisions and 10,000 sequence numbers for each second
since the newest restore point, plus one hour.`;

const NOT_WITH_KEY = [
  "prefix",
  "all",
  "toPrefix",
  "stripPrefix",
  "keyspace",
  "as",
  "owner",
  "allowAuthOff",
  "skipIfRestored",
  "bootstrap",
  "revisionMargin",
  "sequenceMargin",
];

/** The flags that choose what is restored, and where to. */
function withScopeFlags(command: Command): Command {
  return command
    .addOption(
      new Option(
        "--whole-cluster",
        "everything: the default, but --replace needs it if the cluster has data",
      ).conflicts(["key", "prefix", "all", "keyspace"]),
    )
    .addOption(
      new Option("--key <key>", "roll back only this key; it is deleted if it was created since").conflicts(
        NOT_WITH_KEY,
      ),
    )
    .option("--base64", "--key is in base64")
    .option("--prefix <prefix>", "only keys and sequences with this prefix")
    .addOption(
      new Option("--all", "as --prefix, for all native keys; keyspaces and settings stay").conflicts([
        "prefix",
        "keyspace",
        "allowAuthOff",
        "skipIfRestored",
        "bootstrap",
      ]),
    )
    .option("--to-prefix <prefix>", "replace --prefix with this in the restored keys; with --all, prepend it")
    .addOption(
      new Option("--strip-prefix", "remove --prefix from the restored keys").conflicts(["toPrefix", "replace"]),
    )
    .addOption(new Option("--keyspace <name>", "only this etcd keyspace").conflicts(["prefix", "sequenceMargin"]))
    .option("--as <name>", "restore --keyspace under this name")
    .option("--owner <text>", "who manages the restored --keyspace");
}

/**
 * The operator starts `restore` with these flags (operator/src/backup/jobs.ts), also in images of other versions, so
 * they must not be renamed.
 */
export function addRestoreCommand(program: Command, run: Runner): void {
  const command = program
    .command("restore")
    .description("restore the cluster, a key, a prefix or a keyspace from a backup")
    .option("--from <dir>", "a directory or s3://BUCKET/PREFIX; required except with --abort")
    .option("--at <time>", 'the last point up to this time, in RFC 3339 or as "10m ago"; default: the newest')
    .addOption(new Option("--id <id>", "the point with this id, from backup list").conflicts("at"))
    .option("--source-cluster <id>", "whose backup to use, if several clusters share the location");
  withScopeFlags(command)
    .option("--replace", "make a target that has data equal to the backup; later writes are lost")
    .addOption(
      new Option("--if-absent", "add only what --key, --prefix or --all lacks; later writes stay").conflicts("replace"),
    )
    .addOption(
      new Option("--allow-auth-off", "restore a keyspace even if that turns its authentication off").conflicts(
        "prefix",
      ),
    )
    .option("--dry-run", "show what the same command would add, change and delete, or its refusal")
    .option("--yes", "do not ask for confirmation")
    .addOption(
      new Option(
        "--skip-if-restored",
        "for jobs: succeed at once if the cluster awaits no restore, or the keyspace serves and has this --owner",
      ).conflicts(["prefix", "replace"]),
    )
    .addOption(
      new Option(
        "--result-file <path>",
        "for jobs: write the restored point and any warnings there, as JSON; after a failure it may hold the cause",
      ).conflicts("dryRun"),
    )
    .addOption(
      new Option(
        "--bootstrap <mode>",
        "for a new cluster that will archive to --from: open it empty if no former cluster has backups there; otherwise restore them (if-exists) or fail (empty); check only fails if restoring the given point, or from another location, would supersede them",
      )
        .choices(["if-exists", "empty", "check"])
        .conflicts(["prefix", "keyspace", "replace", "dryRun"]),
    )
    .option(
      "--supersede-cluster <id>",
      "with --bootstrap: start empty, or from older data, if this cluster was the last to archive",
    )
    .option("--revision-margin <n>", "added to fencing tokens and etcd revisions")
    .option("--sequence-margin <n>", "added to sequences")
    .option("--scratch-dir <dir>", "where increments are sorted; default: TMPDIR");
  const others = withRepositoryFlags(command).options.map((option) => option.attributeName());
  const abort = new Option("--abort", "give up an unfinished cluster restore, and open the cluster as it is");
  command
    .addOption(abort.conflicts(others.filter((name) => name !== "yes")))
    .addHelpText("after", HELP)
    .action(run(lazy(async () => (await import("./backup/restore.js")).restore)));
}
