/**
 * The commands under `rheactl keyspace` and their options. Their code is in `keyspaces/`, and is loaded when one runs.
 */
import { Option, type Command } from "commander";
import { lazy, type Runner } from "./commands/context.js";

/** These flags must have no commander defaults, which `set` and a resumed import would write over current settings. */
function withSettings(command: Command, isNew = true): Command {
  const byDefault = (value: string): string => (isNew ? `; default: ${value}` : "");
  return command
    .option("--quota <size>", `how much it may hold, 1Mi to 16Gi${byDefault("2Gi")}`)
    .option("--weight <n>", `its share of a busy store, relative to other tenants, 1 to 100${byDefault("1")}`)
    .option("--history <time>", `compact older revisions, 0: only when a client asks${byDefault("1h")}`)
    .option("--progress-interval <time>", `between progress notifications to watches${byDefault("10m")}`)
    .option("--max-request-bytes <size>", `the largest write, 1Ki to 10Mi${byDefault("1.5Mi")}`)
    .option("--max-txn-ops <n>", `operations in each list of a transaction, 1 to 4096${byDefault("128")}`)
    .option("--token-ttl <time>", `how long a login's token is valid, 0: until it is idle for 5m${byDefault("0")}`)
    .option("--client-ca <file>", "with TLS: its clients' CAs; one not named after the keyspace is a shared CA")
    .option("--client-names <names>", "common names admitted from shared CAs, with commas, or *")
    .option(
      "--no-client-names",
      `admit any name but root from shared CAs, while auth is on${isNew ? "; the default" : ""}`,
    )
    .option(
      "--password-login <on|off>",
      `with TLS: admit clients without a certificate while auth is on${byDefault("off")}`,
    );
}

function withAuth(command: Command): Command {
  return command
    .option("--passwords-file <file>", "set these passwords before it serves; one user:password per line")
    .option("--without-auth", "copy no users or roles and leave auth off: every client has full access");
}

function withLoading(command: Command): Command {
  return withAuth(withSettings(command))
    .option("--bump-revision <n>", "begin this far above the source's revision; above 1, no history is kept")
    .option("--without-history", "copy only the current keys, so watchers must list again");
}

function withSource(command: Command): Command {
  return command
    .requiredOption("--from <endpoints>", "etcd's client URLs, with commas between them")
    .option("--from-cacert <file>", "CA bundle to verify it with")
    .option("--from-cert <file>", "your certificate for it")
    .option("--from-key <file>", "that certificate's private key")
    .option("--from-user <name[:password]>", "a user with the root role; default password: RHEA_FROM_PASSWORD");
}

export function addKeyspaceCommands(program: Command, run: Runner): void {
  const manage = () => import("./keyspaces/manage.js");
  const keyspace = program.command("keyspace").description("manage keyspaces, each of which is an etcd to its clients");
  withSettings(keyspace.command("create <name>"))
    .description("create an empty keyspace")
    .action(run(lazy(async () => (await manage()).createKeyspace)));
  keyspace
    .command("list")
    .description("list the keyspaces")
    .action(run(lazy(async () => (await manage()).listKeyspaces)));
  withSettings(keyspace.command("set <name>"), false)
    .description("change the settings given")
    .action(run(lazy(async () => (await manage()).setKeyspace)));
  keyspace
    .command("delete <name>")
    .description("delete a keyspace with all its keys; asks first")
    .option("--yes", "do not ask for confirmation")
    .action(run(lazy(async () => (await manage()).deleteKeyspace)));
  keyspace
    .command("passwd <name> <user>")
    .description("set the password of an etcd user; prompts for it, or reads a line from standard input")
    .action(run(lazy(async () => (await import("./keyspaces/passwd.js")).setPassword)));
  keyspace
    .command("proxy <name>")
    .description("without TLS: serve a keyspace on a port of its own and print its URL, until Ctrl-C")
    .option("--listen <address>", "host:port; port 0 is any free one", "127.0.0.1:0")
    .action(run(lazy(async () => (await import("./keyspaces/proxy.js")).proxy)));
  withLoading(keyspace.command("restore <name> <file>"))
    .description("create a keyspace from a file of etcdctl snapshot save")
    .addOption(
      new Option(
        "--keep-revision",
        "the source took no writes after the snapshot: continue its revisions, so that watches resume",
      ).conflicts("bumpRevision"),
    )
    .addOption(
      new Option(
        "--replace",
        "roll back the keyspace of this name, which keeps its users and settings; asks first",
      ).conflicts(["keepRevision", "passwordsFile", "withoutAuth"]),
    )
    .option("--yes", "do not ask for confirmation")
    .action(run(lazy(async () => (await import("./keyspaces/restore.js")).restore)));
  withSource(withLoading(keyspace.command("import <name>")))
    .description("create a keyspace from a running etcd; stop its writers first, or use --follow")
    .option("--follow", "keep copying its changes until keyspace cutover; run it again to resume")
    .option("--force", "open the keyspace even if the source was written to meanwhile; those writes are missing")
    .action(run(lazy(async () => (await import("./keyspaces/import.js")).importKeyspace)));
  withAuth(withSource(keyspace.command("cutover <name>")))
    .description("stop the writes of the etcd that a keyspace follows, and open the keyspace")
    .option("--switch <command>", "shell command that moves the clients; runs while neither side takes writes")
    .option(
      "--switch-timeout <time>",
      "undo the cutover if moving the clients takes longer; default: 1m for --switch, then 3s for --via",
    )
    .option("--via <endpoints>", "the URLs that clients dial; undo unless the switch moves them to the keyspace")
    .option("--to <endpoints>", "the keyspace's own URLs; each must admit a client before etcd's writes stop")
    .option("--to-cacert <file>", "that client's CA bundle, for --to and --via")
    .option("--to-cert <file>", "that client's certificate")
    .option("--to-key <file>", "that certificate's private key")
    .option("--to-user <name[:password]>", "that client's user; default password: RHEA_TO_PASSWORD")
    .option("--allow-auth-bypass", "accept that any client of etcd 3.4 or 3.5 can make itself root under the alarm")
    .option("--undo", "let etcd take writes again after a cutover that did not finish")
    .action(run(lazy(async () => (await import("./keyspaces/cutover.js")).cutover)));
}
