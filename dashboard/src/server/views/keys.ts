/**
 * The key browser. It reads nothing outside the requested prefix, so the stores authorize it for a user with narrow
 * grants.
 */
import type { RheaClient, User } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { Command, KeyDetail, KeyPage } from "../../api.js";
import type { CommandBuilder } from "../commands.js";
import { escapeKey, isPrintable, parseKey } from "../key-text.js";
import type { DashboardOptions } from "../options.js";

const PAGE_SIZE = 50;
/** For one page of deleted keys, which are found only by reading the history of all keys. */
const MAX_SEARCHED_KEYS = 5_000;
const MAX_VALUE_BYTES = 64 << 10;

export interface KeyRequest {
  readonly client: RheaClient;
  readonly query: URLSearchParams;
  readonly signal: AbortSignal;
  readonly command: CommandBuilder;
}

function ownersOf(key: Buffer, users: readonly User[], dataOwner: string | undefined): string[] {
  if (dataOwner !== undefined) return [`RheaData ${dataOwner}`];
  return users
    .filter(({ grants }) => grants.some(({ access, prefix }) => access === "write" && key.indexOf(prefix) === 0))
    .map(({ name }) => name);
}

interface FoundKey extends Pick<KeyPage["rows"][number], "deletion"> {
  readonly key: Buffer;
  readonly ttlMs?: number | undefined;
}

interface Found {
  readonly entries: readonly FoundKey[];
  readonly previous?: Buffer | undefined;
  readonly next?: Buffer | undefined;
}

interface Search {
  readonly prefix: Buffer;
  readonly start: Buffer;
  readonly signal: AbortSignal;
}

async function existingKeys(client: RheaClient, { prefix, start, signal }: Search): Promise<Found> {
  const entries = await client.scan({ prefix, start, limit: PAGE_SIZE + 1, returnValue: false, signal });
  let previous: Buffer | undefined;
  if (start.compare(prefix) > 0) {
    const before = { prefix, end: start, reverse: true, limit: PAGE_SIZE, returnValue: false, signal } as const;
    for await (const { key } of client.iterator(before)) previous = key;
  }
  return { entries: entries.slice(0, PAGE_SIZE), previous, next: entries[PAGE_SIZE]?.key };
}

/** History cannot be read backwards, so there is no previous page. */
async function deletedKeys(client: RheaClient, search: Search): Promise<Found> {
  const entries: FoundKey[] = [];
  let searched = 0;
  for await (const { key, versions } of client.scanHistory(search)) {
    if (entries.length === PAGE_SIZE || searched++ === MAX_SEARCHED_KEYS) return { entries, next: key };
    const [last] = versions;
    if (last === undefined || last.change === "put") continue;
    entries.push({ key, deletion: { change: last.change, atMs: last.time?.getTime(), author: last.author } });
  }
  return { entries };
}

/** One page of the keys under `prefix`, beginning at `start`. With `deleted`, of those that only history still has. */
export async function keysView(
  { client, query, signal, command }: KeyRequest,
  users: readonly User[],
  dataOwners: DashboardOptions["dataOwners"],
): Promise<KeyPage> {
  const [prefix, start] = [parseKey(query.get("prefix") ?? ""), parseKey(query.get("start") ?? "")];
  const find = query.has("deleted") ? deletedKeys : existingKeys;
  const { entries, previous, next } = await find(client, { prefix, start, signal });
  const declaredBy = await dataOwners?.(
    client,
    entries.map(({ key }) => key.toString()),
  );
  return {
    rows: entries.map(({ key, ttlMs, deletion }, at) => ({
      key: escapeKey(key),
      ...(deletion && { deletion }),
      ttlMs,
      owners: ownersOf(key, users, declaredBy?.[at]),
    })),
    previous: previous && escapeKey(previous),
    next: next && escapeKey(next),
    put: command("Write a key", "put", "greeting", "hello"),
  };
}

/** Each command is its label, its name and its flags. A key that cannot be pasted into a terminal gets none. */
export function commandsOn(command: CommandBuilder, key: Buffer, ...all: readonly (readonly string[])[]): Command[] {
  if (!isPrintable(key)) return [];
  const text = key.toString();
  return all.map(([label = "", name = "", ...flags]) =>
    command(label, name, ...(text.startsWith("-") ? [...flags, "--", text] : [text, ...flags])),
  );
}

const contentOf = (value: Buffer) => ({ base64: value.toString("base64", 0, MAX_VALUE_BYTES), bytes: value.length });

async function earlierValue({ client, signal, command }: KeyRequest, key: Buffer, version: string): Promise<KeyDetail> {
  const { value, ttlMs } = (await client.history(key, { signal })).find((each) => each.version === version) ?? {};
  const commands = commandsOn(
    command,
    key,
    ["Read it", "get", "--version", version],
    ["Put it back", "rollback", "--to", version],
  );
  return { value: value && { ...contentOf(value), ttlMs }, lock: undefined, commands: value ? commands : [] };
}

/** The current value, or with `version` one from the key's history. */
export async function valueView(request: KeyRequest): Promise<KeyDetail> {
  const { client, query, signal, command } = request;
  const [key, version] = [parseKey(query.get("key") ?? ""), query.get("version")];
  if (version !== null) return earlierValue(request, key, version);
  const [read, ttlMs] = await Promise.all([client.get(key, { signal }), client.ttl(key, { signal })]);
  // The key may have expired between the two reads.
  const value = ttlMs === undefined ? undefined : read;
  // The lock is only read, so its lease is never used.
  const holder = await client
    .lock(key, { leaseMs: 1_000 })
    .readOwner({ signal })
    .catch((thrown: unknown) => {
      if (RheaError.from(thrown).code !== "PERMISSION_DENIED") throw thrown;
      return undefined;
    });
  return {
    value: value && { ...contentOf(value), ttlMs: ttlMs === Infinity ? undefined : ttlMs },
    lock: holder && { ...holder, context: escapeKey(holder.context) },
    commands: value ? commandsOn(command, key, ["Read it", "get"], ["Delete it", "del"]) : [],
  };
}
