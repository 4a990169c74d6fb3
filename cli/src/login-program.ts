/** The commands `login` and `logout`, and the options that choose a gateway. */
import type { Command } from "commander";
import { lazy, type Runner } from "./commands/context.js";

export function addLoginCommands(program: Command, run: Runner): void {
  program
    .option("--gateway-url <url>", "connect through this gateway; default with a token: the one in RHEA_ENDPOINTS")
    .option("--token-file <path>", "a token to log in to the gateway with; default: RHEA_TOKEN_FILE")
    .option("--user <name>", "the user to act as at the gateway, NAME.NAMESPACE of a RheaUser; default: RHEA_USER");
  program
    .command("login <url>")
    .description(
      "log in to a gateway as yourself, to act as --user; later commands use it if they find no other cluster",
    )
    .option("--issuer <name>", "which of the gateway's issuers knows you, if it has several")
    .option("--device", "confirm a code in any browser, for a machine without one")
    .option("--listen <address>", "host:port on loopback to which the browser returns", "127.0.0.1:0")
    .action(run(lazy(async () => (await import("./login/login.js")).login)));
  program
    .command("logout")
    .description("delete the saved login")
    .action(run(lazy(async () => (await import("./login/login.js")).logout)));
}
