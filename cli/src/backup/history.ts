/**
 * `rheactl backup history`: shows how a key or keyspace changed over a backup's restore points, as periods in which its
 * state stayed the same. It reads only the backup, so it misses a state that came and went between two points.
 */
import { findPoint, keyHistory, keyspaceHistory, parseAt } from "@rhea/backup";
import type { KeyVersion, Period, TimeWindow } from "@rhea/backup";
import { RheaError, keyText } from "@rhea/common";
import { KeyspaceState, keyspaceRange } from "@rhea/proto";
import { print, type CommandContext } from "../commands/context.js";
import { jsonBytes } from "../output.js";
import { rangeOfKey, withReader, type ReadFlags, type Reader } from "./reader.js";

interface HistoryFlags extends ReadFlags {
  readonly since?: string;
}

const HEADERS = ["FROM", "TO", "LAST POINT", "STATE"];
const SHOWN_CHARACTERS = 60;

const timeText = (ms: number): string => new Date(ms).toISOString();
const spanOf = ({ fromMs, toMs, lastId }: Period<unknown>) => ({
  from: timeText(fromMs),
  to: timeText(toMs),
  id: lastId,
});

/** Throws NOT_FOUND if no point has the key or keyspace. */
export async function showHistory(
  context: CommandContext,
  key: string | undefined,
  flags: HistoryFlags,
): Promise<void> {
  if (key !== undefined) return showKey(context, key, flags);
  if (flags.keyspace === undefined) throw new RheaError("INVALID_ARGUMENT", "give a key, --keyspace, or both");
  if (flags.base64 === true) throw new RheaError("INVALID_ARGUMENT", "--base64 needs a key");
  return showKeyspace(context, flags.keyspace, flags);
}

async function windowOf({ repository, selector, progress }: Reader, { since }: HistoryFlags): Promise<TimeWindow> {
  const sinceMs = since === undefined ? 0 : await parseAt(repository, since, Date.now(), "--since");
  const { clusterId, timeMs, warnings } = await findPoint(repository, selector);
  for (const warning of warnings) progress.warn(warning);
  if (sinceMs <= timeMs) return { clusterId, sinceMs, untilMs: timeMs };
  throw new RheaError("INVALID_ARGUMENT", `--since is after the last point, of ${timeText(timeMs)}`);
}

function notFound(periods: readonly Period<unknown>[], what: string): RheaError {
  const [first, last] = [periods[0], periods.at(-1)];
  const points = first && last ? `point from ${timeText(first.fromMs)} to ${timeText(last.toMs)}` : "readable point";
  return new RheaError("NOT_FOUND", `no ${points} has ${what}`);
}

async function showKey(context: CommandContext, key: string, flags: HistoryFlags): Promise<void> {
  const { keyspace, base64 = false } = flags;
  const range = rangeOfKey(key);
  const periods = await withReader(context, flags, range, async (reader) =>
    keyHistory(reader, await windowOf(reader, flags), { key: range.start, keyspace }),
  );
  if (periods.every(({ state }) => state.value === undefined))
    throw notFound(periods, `key ${JSON.stringify(key)}${keyspace === undefined ? "" : ` in keyspace ${keyspace}`}`);
  const records = periods.map((period) => {
    const { value } = period.state;
    if (value === undefined) return { ...spanOf(period), state: "absent" };
    const whole = value.head.length === value.bytes ? jsonBytes("value", value.head, base64) : {};
    return { ...spanOf(period), state: "present", bytes: value.bytes, ...whole };
  });
  const rows = periods.map((period) => [...Object.values(spanOf(period)), ...valueCells(period.state, base64)]);
  await print(context, records, [...HEADERS, "VALUE"], rows);
}

function valueCells({ value }: KeyVersion, isBase64: boolean): string[] {
  if (value === undefined) return ["absent", ""];
  const text = isBase64 ? value.head.toString("base64") : keyText(value.head);
  const isShort = text.length <= SHOWN_CHARACTERS;
  return ["present", isShort ? text : `${text.slice(0, SHOWN_CHARACTERS)}... (${value.bytes} bytes)`];
}

async function showKeyspace(context: CommandContext, name: string, flags: HistoryFlags): Promise<void> {
  const periods = await withReader(context, flags, keyspaceRange(name), async (reader) =>
    keyspaceHistory(reader, await windowOf(reader, flags), name),
  );
  const records = periods.map((period) => {
    const { record, revision } = period.state;
    if (record.state === KeyspaceState.KEYSPACE_SERVING)
      return { ...spanOf(period), state: "serving", revision, isAuthEnabled: record.isAuthEnabled };
    const state = record.state === KeyspaceState.KEYSPACE_LOADING ? "loading" : "absent";
    return { ...spanOf(period), state, revision: undefined, isAuthEnabled: undefined };
  });
  if (records.every(({ state }) => state === "absent")) throw notFound(periods, `keyspace ${name}`);
  const rows = records.map(({ from, to, id, state, revision, isAuthEnabled }) => {
    const details = revision === undefined ? ["", ""] : [revision, isAuthEnabled ? "on" : "off"];
    return [from, to, id, state, ...details];
  });
  await print(context, records, [...HEADERS, "REVISION", "AUTH"], rows);
}
