/**
 * The command line of `rheactl backup` and `standby`. Their code is in `backup/`, and is loaded when a command runs.
 */
import type { Command } from "commander";
import { withRepositoryFlags } from "./backup/repository-flags.js";
import { lazy, type Runner } from "./commands/context.js";

const LOCATION = "a directory or s3://BUCKET/PREFIX";

/**
 * The operator starts `backup run` with these flags (operator/src/backup/jobs.ts), also in images of other versions, so
 * they must not be renamed. Defaults are only named in the help: `runOnce` would take a commander default for a given
 * flag, and refuse it.
 */
export function addBackupCommands(program: Command, run: Runner): void {
  const backup = program.command("backup").description("back up the cluster to a directory or S3");
  backup
    .command("run")
    .description("archive continuously until stopped, or take one backup")
    .requiredOption("--to <location>", LOCATION)
    .option("--once", "take one full backup, which never expires, and exit")
    .option("--result-file <path>", "for jobs, with --once: write the backup's id and time there, as JSON")
    .option("--interval <time>", "time between restore points, default 5s")
    .option("--schedule <cron>", 'when to take a new base, in UTC, default "0 0 * * *"')
    .option("--retention <time>", "how far back a restore can go, such as 7d; without it, nothing is deleted")
    .option("--full-bases", "copy unchanged regions into each base too; for buckets that lock objects for a time")
    .option("--verify-interval <time>", "how often to read back new objects, default 6h")
    .option("--full-verify-interval <time>", "how often to read back all that the newest point needs, default 7d")
    .option("--s3-sse <algorithm>", "ask for server-side encryption: AES256, aws:kms or aws:kms:dsse")
    .option("--s3-sse-kms-key-id <key>", "the KMS key for server-side encryption; --s3-sse then defaults to aws:kms")
    .option("--standby", "follow the cluster that archives there; a primary first hands over to a standby without it")
    .option("--drill", "open this standby for clients, unknown to the primary; without it, their writes are discarded")
    .option("--source-cluster <id>", "whom a new standby follows, if unrelated clusters share the location")
    .option("--failover-from-epoch <n>", "promote this standby without the primary of that epoch; may lose writes")
    .option(
      "--revision-margin <n>",
      "for a failover: added to fencing tokens and etcd revisions; default: as for restore",
    )
    .option("--sequence-margin <n>", "for a failover: added to sequences; default: as for restore")
    .option("--scratch-dir <dir>", "where a standby sorts increments; default: TMPDIR")
    .option("--status-listen <address>", "serve /healthz and /status on host:port")
    .action(run(lazy(async () => (await import("./backup/run.js")).runBackup)));
  backup
    .command("list")
    .description("show backups and the times that they can restore; needs no cluster")
    .requiredOption("--from <location>", LOCATION)
    .option("--points", "show every restore point")
    .action(run(lazy(async () => (await import("./backup/list.js")).showBackups)));
  backup
    .command("verify")
    .description("read and check everything that a restore needs; needs no cluster")
    .requiredOption("--from <location>", LOCATION)
    .option("--at <time>", 'the last point up to this time, in RFC 3339 or as "10m ago"; default: the newest')
    .option("--id <id>", "a point from backup list")
    .option("--source-cluster <id>", "whose backup, if several clusters share the location")
    .action(run(lazy(async () => (await import("./backup/verify.js")).verifyBackup)));
  addReadCommands(backup, run);
  for (const command of backup.commands) withRepositoryFlags(command);
  program
    .command("standby")
    .description("show whether the cluster is the primary, and a standby's lag")
    .option("--force-open", "let a primary serve that has started and cannot check whether a failover has replaced it")
    .action(run(lazy(async () => (await import("./backup/standby.js")).showStandby)));
}

function addReadCommands(backup: Command, run: Runner): void {
  const reading = (usage: string, description: string): Command =>
    backup
      .command(usage)
      .description(`${description}; needs no cluster`)
      .requiredOption("--from <location>", LOCATION)
      .option("--keyspace <name>", "read this etcd keyspace instead of the native keys")
      .option("--at <time>", 'the last point up to this time, in RFC 3339 or as "10m ago"; default: the newest')
      .option("--id <id>", "a point from backup list or backup history")
      .option("--source-cluster <id>", "whose backup, if several clusters share the location");
  reading("get <key>", "print a key's value at a restore point")
    .option("--base64", "print the value in base64")
    .option("--scratch-dir <dir>", "where increments are sorted; default: TMPDIR")
    .action(run(lazy(async () => (await import("./backup/read.js")).getArchived)));
  reading("scan", "print the keys and values of a restore point")
    .option("--prefix <prefix>", "keys with this prefix")
    .option("--start <key>", "from here (inclusive)")
    .option("--end <key>", "up to here (exclusive)")
    .option("--limit <n>", "maximum number of entries")
    .option("--keys-only", "print keys only")
    .option("--base64", "print keys and values in base64")
    .option("--scratch-dir <dir>", "where increments are sorted; default: TMPDIR")
    .action(run(lazy(async () => (await import("./backup/read.js")).scanArchived)));
  reading("history [key]", "show when a key had which value, or when a --keyspace existed")
    .option("--since <time>", "skip earlier points, which is faster; default: the oldest")
    .option("--base64", "print values in base64")
    .action(run(lazy(async () => (await import("./backup/history.js")).showHistory)));
}
