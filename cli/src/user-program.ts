/** The commands `du` and `user`, and their options. */
import type { Command } from "commander";
import { collect, lazy, type Runner } from "./commands/context.js";
import { du } from "./commands/du.js";
import { addUser, deleteUser, listUsers, setUser } from "./commands/users.js";

function withSettings(command: Command): Command {
  return command
    .option("--write <prefix>", "it may read and write the keys with this prefix; repeatable", collect)
    .option("--read <prefix>", "it may read the keys with this prefix; repeatable", collect)
    .option("--all-keys", "allow one empty prefix, which grants all keys")
    .option("--quota <size>", "how much the keys that it may write can take, such as 1Gi; 0: no limit")
    .option("--weight <n>", "its share of a busy store, relative to other tenants, 1 to 100");
}

export function addUserCommands(program: Command, run: Runner): void {
  program
    .command("du [prefix]")
    .description("show keys and bytes by prefix; ~ marks an estimate")
    .option("-d, --depth <n>", "how many levels to show", "1")
    .option("--delimiter <text>", "what ends a level", "/")
    .option("--exact", "count every key, however long that takes")
    .action(run(du));
  const user = program.command("user").description("manage users, their grants and their quotas");
  user.command("list").description("list the users with what they store").action(run(listUsers));
  withSettings(user.command("add <name>")).description("add a user").action(run(addUser));
  withSettings(user.command("set <name>"))
    .description("change the settings given; --read and --write replace all its grants")
    .action(run(setUser));
  user
    .command("issue <name> <dir>")
    .description("write a new certificate, and all else that the user's clients need, to a folder")
    .requiredOption("--ca-key <file>", "the private key of the cluster's CA")
    .option("--valid <time>", "how long the certificate lasts", "90d")
    .option("--gateway <urls>", "the gateways' URLs, with commas, for Go, Java and Python clients; default: as before")
    .option("--gateway-dir <dir>", "the gateways' --users-dir, which gets the user and a certificate of its own")
    .action(run(lazy(async () => (await import("./commands/user-credentials.js")).issueCredentials)));
  user
    .command("delete <name>")
    .description("remove a user and revoke its certificates; its keys stay")
    .action(run(deleteUser));
}
