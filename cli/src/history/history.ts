/** `rheactl history`: lists the versions of a key or a prefix, or purges them. */
import { isUtf8 } from "node:buffer";
import type { KeyVersion, KeyVersions, RheaClient } from "@rhea/client";
import { RheaError, keyText } from "@rhea/common";
import { print, printText, requireConfirmation, type CommandContext } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { jsonBytes } from "../output.js";
import { pastTime, subjectOf, type Subject } from "./arguments.js";

interface Flags {
  readonly prefix?: string;
  readonly since?: string;
  readonly base64?: boolean;
  readonly purge?: boolean;
  readonly yes?: boolean;
}

const SHOWN_CHARACTERS = 60;

async function* historiesOf(client: RheaClient, { key, prefix }: Subject): AsyncGenerator<KeyVersions> {
  if (key !== undefined) {
    const versions = await client.history(key);
    if (versions.length === 0) throw new RheaError("NOT_FOUND", `key ${JSON.stringify(key)} has no versions`);
    yield { key: Buffer.from(key), versions };
    return;
  }
  let isEmpty = true;
  for await (const found of client.scanHistory({ prefix })) {
    isEmpty = false;
    yield found;
  }
  const why = "check its spelling, and that a RheaData keeps its history";
  if (isEmpty) throw new RheaError("NOT_FOUND", `no key with prefix ${JSON.stringify(prefix)} has versions: ${why}`);
}

const isPurged = ({ change, value }: KeyVersion): boolean => change === "put" && value === undefined;

function valueCell(version: KeyVersion, isBase64: boolean): string {
  const { value } = version;
  if (value === undefined) return isPurged(version) ? "(not kept)" : "";
  // No character has over four bytes. A slice of the whole text would keep all of it in memory.
  const start = value.subarray(0, 4 * SHOWN_CHARACTERS + 4);
  const whole = start.length < value.length && isUtf8(value) ? Buffer.from(start.toString()) : start;
  const text = isBase64 ? start.toString("base64") : keyText(whole);
  return text.length <= SHOWN_CHARACTERS ? text : `${text.slice(0, SHOWN_CHARACTERS)}... (${value.length} bytes)`;
}

function rowOf(version: KeyVersion, key: Buffer | undefined, isBase64: boolean): string[] {
  const { change, ttlMs } = version;
  return [
    version.version ?? "-",
    version.time?.toISOString() ?? "not recorded",
    version.author ?? "-",
    ttlMs === undefined ? change : `${change}, TTL ${ttlMs}ms`,
    ...(key === undefined ? [] : [keyText(key)]),
    valueCell(version, isBase64),
  ];
}

function recordOf({ value, ...rest }: KeyVersion, key: Buffer, isBase64: boolean): object {
  const time = rest.time?.toISOString();
  return { ...jsonBytes("key", key, false), ...rest, time, ...(value && jsonBytes("value", value, isBase64)) };
}

async function list(context: CommandContext, subject: Subject, { since, base64 = false }: Flags): Promise<void> {
  const sinceMs = since === undefined ? 0 : pastTime(since, "--since").getTime();
  const hasKeys = subject.key === undefined;
  // Only what will be printed is kept.
  const changes: { readonly timeMs: number; readonly row: string[]; readonly record: object | undefined }[] = [];
  for await (const { key, versions } of historiesOf(await context.client(), subject))
    for (const version of versions) {
      const timeMs = version.time?.getTime() ?? 0;
      if (timeMs < sinceMs) continue;
      const record = context.output === "table" ? undefined : recordOf(version, key, base64);
      changes.push({ timeMs, row: rowOf(version, hasKeys ? key : undefined, base64), record });
    }
  if (hasKeys) changes.sort((a, b) => b.timeMs - a.timeMs);
  const [records, rows] = [changes.map(({ record }) => record), changes.map(({ row }) => row)];
  await print(context, records, ["VERSION", "TIME", "BY", "CHANGE", ...(hasKeys ? ["KEY"] : []), "VALUE"], rows);
}

async function purge(context: CommandContext, subject: Subject, { yes }: Flags): Promise<void> {
  const client = await context.client();
  const keys: Buffer[] = [];
  let [values, liveKeys] = [0, 0];
  for await (const { key, versions } of historiesOf(client, subject)) {
    keys.push(key);
    values += versions.slice(1).filter(({ value }) => value !== undefined).length;
    liveKeys += Number(versions[0]?.change === "put");
  }
  const what = `${values} earlier ${values === 1 ? "value" : "values"} of ${keys.length} ${keys.length === 1 ? "key" : "keys"}`;
  if (yes !== true) await requireConfirmation(context.cli, `Type yes to destroy ${what}: `, "yes");
  await client.purgeHistory(keys);
  await printText(context, { keys: keys.length, values }, `purged ${what}\n`);
  if (liveKeys > 0) warn(context, "current values stay: if one has leaked, replace it and purge again");
}

export async function history(context: CommandContext, key: string | undefined, flags: Flags): Promise<void> {
  const subject = subjectOf("history", key, flags.prefix);
  if (flags.purge === true) return purge(context, subject, flags);
  if (flags.yes === true) throw new RheaError("INVALID_ARGUMENT", "history: --yes needs --purge");
  return list(context, subject, flags);
}
