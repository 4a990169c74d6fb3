/** `keyspace create`, `list`, `set` and `delete`. */
import { X509Certificate } from "node:crypto";
import type { KeyspaceAdmin } from "@rhea/client";
import { RheaError, bytesText, forEachConcurrently } from "@rhea/common";
import { classifyCa } from "@rhea/etcd/files";
import { KeyspaceState, clientSettingsOf, weightOf, type KeyspaceInfo } from "@rhea/proto";
import { print, requireConfirmation, type CommandContext } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { settingsOf, type SettingsOptions } from "./settings.js";

const DELETION_POLL_MS = 100;
const HEADERS = ["NAME", "STATE", "REVISION", "KEYS", "SIZE", "LEADER", "WEIGHT", "ALARM"];
const STATES = {
  [KeyspaceState.KEYSPACE_ABSENT]: "absent",
  [KeyspaceState.KEYSPACE_SERVING]: "serving",
  [KeyspaceState.KEYSPACE_LOADING]: "loading",
  [KeyspaceState.KEYSPACE_DELETING]: "deleting",
} as const;
const DESCRIBE_CONCURRENCY = 32;

/** The JSON output for a keyspace. */
export function recordOf(info: KeyspaceInfo) {
  const { settings, state, hasRoute: _hasRoute, loadId: _loadId, originId: _originId, auth: _auth, ...rest } = info;
  const { clientCas, ...numbers } = settings ?? { clientCas: null };
  const pems = (clientCas?.certificates ?? []).map((der) => new X509Certificate(der).toString());
  return { ...rest, state: STATES[state], settings: { ...numbers, ...clientSettingsOf(settings), clientCas: pems } };
}

function stateText({ state, follows, cutoverId }: KeyspaceInfo): string {
  if (state !== KeyspaceState.KEYSPACE_LOADING || follows === null) return STATES[state];
  return cutoverId === null ? "following" : "cutover";
}

function rowOf(info: KeyspaceInfo) {
  const { name, revision, keys, bytes, settings, leaderStoreId, isOutOfSpace } = info;
  const size = `${bytesText(bytes)} of ${bytesText(settings?.quotaBytes ?? 0)}`;
  return [
    name,
    stateText(info),
    revision,
    keys,
    size,
    leaderStoreId,
    weightOf(settings),
    isOutOfSpace ? "NOSPACE" : "",
  ];
}

/** Throws NOT_FOUND. */
export async function existing(keyspaces: KeyspaceAdmin, name: string): Promise<KeyspaceInfo> {
  const info = await keyspaces.describe(name);
  if (info !== undefined) return info;
  throw new RheaError("NOT_FOUND", `keyspace ${name} does not exist: see rheactl keyspace list`);
}

/** Warns of settings that admit nobody while auth is off. */
function warnIfAuthNeeded(context: CommandContext, { name, settings, isAuthEnabled }: KeyspaceInfo): void {
  if (isAuthEnabled) return;
  const { passwordLogin, clientNames } = clientSettingsOf(settings);
  if (passwordLogin)
    warn(context, `keyspace ${name} has auth off: clients need a certificate until it is enabled`, { name });
  if (
    clientNames.length === 0 &&
    settings?.clientCas?.certificates.some((der) => classifyCa(der, name) === "shared") === true
  )
    warn(
      context,
      `keyspace ${name} has auth off: its shared CAs admit nobody until you enable it or set --client-names`,
      { name },
    );
}

/** Whether etcd's clients reach the stores over TLS. */
export async function storesUseTls(context: CommandContext): Promise<boolean> {
  const stores = await (await context.admin()).stores();
  return stores.some(({ store }) => store?.etcdUrl.startsWith("https:") === true);
}

/** Warns if clients cannot connect to a new keyspace. Never fails. */
export async function warnIfInaccessible(context: CommandContext, info: KeyspaceInfo): Promise<void> {
  const { name, settings } = info;
  warnIfAuthNeeded(context, info);
  if ((settings?.clientCas?.certificates.length ?? 0) > 0 || settings?.passwordLogin === true) return;
  if (!(await storesUseTls(context).catch(() => false))) return;
  const advice = `run rheactl keyspace set ${name} --client-ca FILE, or let a RheaKeyspace adopt it`;
  warn(context, `keyspace ${name} has no client CA, so nobody can connect yet: ${advice}`, { name });
}

export async function createKeyspace(context: CommandContext, name: string, options: SettingsOptions): Promise<void> {
  const settings = settingsOf(context.cli.cwd, name, options);
  const info = await (await context.admin()).keyspaces.create(name, { settings });
  await warnIfInaccessible(context, info);
  await print(context, recordOf(info), HEADERS, [rowOf(info)]);
}

/** An unreachable keyspace is listed as unknown, and its error is thrown after the list is printed. */
export async function listKeyspaces(context: CommandContext): Promise<void> {
  const { keyspaces } = await context.admin();
  const names = await keyspaces.names();
  const responses = new Map<string, KeyspaceInfo | RheaError | undefined>();
  await forEachConcurrently(names, DESCRIBE_CONCURRENCY, async (name) => {
    responses.set(name, await keyspaces.describe(name).catch((thrown: unknown) => RheaError.from(thrown)));
  });
  const records: unknown[] = [];
  const rows: (string | number)[][] = [];
  let failure: RheaError | undefined;
  for (const name of names) {
    const response = responses.get(name);
    if (response instanceof RheaError) {
      failure ??= new RheaError(response.code, `keyspace ${name} did not answer: ${response.message}`, {
        cause: response,
      });
      records.push({ name, state: "unknown", problem: response.message });
      rows.push([name, "unknown", "", "", "", "", "", ""]);
    } else if (response !== undefined) {
      records.push(recordOf(response));
      rows.push(rowOf(response));
    }
  }
  await print(context, records, HEADERS, rows);
  if (failure !== undefined) throw failure;
}

export async function setKeyspace(context: CommandContext, name: string, options: SettingsOptions): Promise<void> {
  const settings = settingsOf(context.cli.cwd, name, options);
  if (Object.values(settings).every((value) => value === undefined))
    throw new RheaError(
      "INVALID_ARGUMENT",
      "give --quota, --weight, --history, --client-ca or another setting: see --help",
    );
  const { keyspaces } = await context.admin();
  const info = await keyspaces.configure(await existing(keyspaces, name), settings);
  warnIfAuthNeeded(context, info);
  const { owner } = info;
  if (owner !== "") warn(context, `keyspace ${name} belongs to ${owner}, which may undo this: set it there`, { owner });
  await print(context, recordOf(info), HEADERS, [rowOf(info)]);
}

export async function deleteKeyspace(
  context: CommandContext,
  name: string,
  { yes = false }: { readonly yes?: boolean },
): Promise<void> {
  const { keyspaces } = await context.admin();
  // The deletion names the id, so a keyspace that is recreated during the prompt is safe.
  const info = await existing(keyspaces, name);
  const { owner, keys } = info;
  if (owner !== "") warn(context, `keyspace ${name} belongs to ${owner}, which should delete it itself`, { owner });
  if (info.cutoverId !== null)
    warn(
      context,
      `keyspace ${name} is in a cutover: without rheactl keyspace cutover --undo, its etcd may refuse writes`,
    );
  const question = `Keyspace ${name} and its ${keys} keys will be gone for good. Type its name to continue: `;
  if (!yes) await requireConfirmation(context.cli, question, name);
  await keyspaces.delete(info);
  await waitUntilGone(context, info);
  await print(context, { name, deleted: true }, ["RESULT"], [[`keyspace ${name} is deleted`]]);
}

/** Its rows go in the background, and the name is taken until then. Waits for as long as they get fewer. */
async function waitUntilGone(context: CommandContext, { name, id }: KeyspaceInfo): Promise<void> {
  const { cli, timeoutMs } = context;
  const { keyspaces } = await context.admin();
  for (let [bytes, untilMs] = [Infinity, 0]; ;) {
    const left = await keyspaces.describe(name);
    if (left?.id !== id) return;
    if (left.bytes < bytes) [bytes, untilMs] = [left.bytes, cli.now() + timeoutMs];
    if (cli.now() >= untilMs)
      throw new RheaError(
        "DEADLINE_EXCEEDED",
        `keyspace ${name} is closed, but is still being deleted: see rheactl keyspace list`,
      );
    await cli.sleep(DELETION_POLL_MS);
  }
}
