/** `rheactl login` and `rheactl logout`. */
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { RheaError, isLoopbackAddress, type GatewayOptions } from "@rhea/common";
import { readTextFile } from "@rhea/common/env-node";
import { gatewayAddress } from "@rhea/rpc";
import type { Command } from "commander";
import { interruptible, printText, type CommandContext } from "../commands/context.js";
import { givenCredentials } from "./find-gateway.js";
import { byBrowser, byDeviceCode, withIssuer, type Prompt } from "./oidc.js";
import { lockLogin } from "./renew.js";
import { loginFolder, removeLogin, saveLogin, tokenFileIn } from "./saved-login.js";

interface Flags {
  readonly issuer?: string;
  readonly device?: boolean;
  readonly listen: string;
}

interface ListedIssuer {
  readonly name: string;
  readonly url: string;
  readonly clientId: string;
  readonly scopes?: readonly string[];
}

const invalid = (message: string): RheaError => new RheaError("INVALID_ARGUMENT", message);

function requireFolder({ cli }: CommandContext): string {
  const folder = loginFolder(cli.env);
  if (folder === undefined) throw invalid("a login needs a folder to be kept in: set HOME or XDG_CONFIG_HOME");
  return folder;
}

async function listIssuers({ url, caFile }: GatewayOptions, timeoutMs: number): Promise<readonly ListedIssuer[]> {
  const options = { ca: caFile && readTextFile(caFile), agent: false, signal: AbortSignal.timeout(timeoutMs) };
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(`${url.replace(/\/$/, "")}/v1/login`, options, resolve).on("error", reject);
    });
    const { issuers } = (await json(response)) as { issuers?: readonly ListedIssuer[] };
    if (issuers === undefined) throw new Error("it is no gateway of Rhea 0.7 or later");
    return issuers;
  } catch (cause) {
    throw new RheaError("UNAVAILABLE", `the gateway ${url}: ${RheaError.from(cause).message}`, { cause });
  }
}

function chooseIssuer(issuers: readonly ListedIssuer[], name: string | undefined): ListedIssuer {
  if (issuers.length === 0) throw invalid("the gateway trusts no issuer: add one to the cluster's gateway.issuers");
  const [chosen, other] = issuers.filter((one) => name === undefined || one.name === name);
  if (chosen !== undefined && other === undefined) return chosen;
  throw invalid(`choose one of the gateway's issuers with --issuer: ${issuers.map((one) => one.name).join(", ")}`);
}

/** Rejects with the gateway's reason unless the token logs in. The saved login is not touched before that. */
async function tryToken({ cli, timeoutMs }: CommandContext, gateway: GatewayOptions, token: string, folder: string) {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const scratch = await mkdtemp(join(folder, "new-"));
  try {
    const tokenFile = tokenFileIn(scratch);
    await writeFile(tokenFile, token, { mode: 0o600 });
    await (await cli.connect({ pd: [], stores: [], gateway: { ...gateway, tokenFile }, timeoutMs })).close();
  } finally {
    await rm(scratch, { recursive: true });
  }
}

export async function login(context: CommandContext, url: string, flags: Flags, command: Command): Promise<void> {
  const { cli } = context;
  const folder = requireFolder(context);
  const { user: named, caFile: ca } = command.optsWithGlobals<{ user?: string; caFile?: string }>();
  const { user, caFile } = givenCredentials({ ...cli, user: named, tls: { caFile: ca } });
  if (user === undefined) throw invalid("name the user to act as with --user, such as developers.billing");
  if (!url.startsWith("https://")) throw invalid(`${JSON.stringify(url)} is not the https URL of a gateway`);
  if (!isLoopbackAddress(flags.listen)) throw invalid(`--listen: ${flags.listen} is not host:port on loopback`);
  const gateway = { url, user, caFile };
  gatewayAddress(gateway);
  const { url: issuer, clientId, scopes } = chooseIssuer(await listIssuers(gateway, context.timeoutMs), flags.issuer);
  const { idToken, ...tokens } = await interruptible(cli, ({ signal }) => {
    const show: Prompt["show"] = (page, code) =>
      void cli.stderr.write(
        `Open this page to log in${code === undefined ? "" : `, with the code ${code}`}: ${page}\n`,
      );
    const prompt = { scopes, signal, show };
    return withIssuer({ issuer, clientId }, (config) =>
      flags.device === true ? byDeviceCode(config, prompt) : byBrowser(config, prompt, flags.listen),
    ).catch((error: unknown) => {
      throw signal.aborted ? new RheaError("CANCELLED", "the login was cancelled") : error;
    });
  });
  await tryToken(context, gateway, idToken, folder);
  using _lock = await lockLogin(folder);
  // The new token must never be beside another gateway's URL.
  await removeLogin(folder);
  await saveLogin(folder, { ...gateway, issuer, clientId, ...tokens }, idToken);
  await printText(context, { url, user, tokenFile: tokenFileIn(folder) }, `logged in to ${url} as ${user}\n`);
}

export async function logout(context: CommandContext): Promise<void> {
  const folder = requireFolder(context);
  if (existsSync(folder)) {
    using _lock = await lockLogin(folder);
    await removeLogin(folder);
  }
  await printText(context, { loggedOut: true }, "logged out\n");
}
