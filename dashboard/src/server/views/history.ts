/** A key's versions, and the difference between two of them. Only previews and the difference reach the page. */
import type { KeyVersion } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { Difference, KeyHistory } from "../../api.js";
import { valueDifference } from "../../difference/index.js";
import { parseKey, previewOf } from "../key-text.js";
import { commandsOn, type KeyRequest } from "./keys.js";

const PREVIEW_BYTES = 80;

/** An expiry has no version, so it is named after the put that expired. Positions would shift with each write. */
function idOf({ version }: KeyVersion, at: number, all: readonly KeyVersion[]): string {
  return version ?? `after-${all[at + 1]?.version ?? "start"}`;
}

const isLost = ({ change, value }: KeyVersion): boolean => change === "put" && value === undefined;

function lossOf(version: KeyVersion, next: KeyVersion | undefined): string | undefined {
  if (!isLost(version)) return undefined;
  return next?.time === undefined
    ? "The value was replaced while history was off"
    : "The value was purged, or dropped for its size";
}

function differenceOf(from: KeyVersion | undefined, to: KeyVersion | undefined): Difference {
  const noLines = (note: string): Difference => ({ lines: [], note });
  if (from === undefined || to === undefined) return noLines("A chosen version is no longer kept.");
  if (isLost(from) || isLost(to)) return noLines("A value is not kept, so these versions cannot be compared.");
  if (from.value === undefined && to.value === undefined) return noLines("The key does not exist in either version.");
  if (from.value === undefined || to.value?.equals(from.value) !== true) return valueDifference(from.value, to.value);
  if (from.ttlMs === to.ttlMs) return noLines("The values are equal.");
  const [before, after] = [from, to].map(({ ttlMs }) => (ttlMs === undefined ? "none" : `${ttlMs / 1_000} s`));
  return noLines(`Only the TTL differs: ${before ?? ""} before, and ${after ?? ""} after.`);
}

/** Compares `from` with `to`. By default, `to` is the newest version, and `from` the one before `to`. */
export async function historyView({ client, query, signal, command }: KeyRequest): Promise<KeyHistory> {
  const key = parseKey(query.get("key") ?? "");
  const versions = await client.history(key, { signal }).catch((thrown: unknown) => {
    if (RheaError.from(thrown).code !== "HISTORY_UNAVAILABLE") throw thrown;
    return undefined;
  });
  if (versions === undefined) return { isKept: false, rows: [], commands: [] };
  const rows = versions.map((version, at) => ({
    id: idOf(version, at, versions),
    version: version.version,
    change: version.change,
    author: version.author,
    atMs: version.time?.getTime(),
    preview: version.value && previewOf(version.value, PREVIEW_BYTES),
    loss: lossOf(version, versions[at - 1]),
    ttlMs: version.ttlMs,
  }));
  if (rows.length < 2) return { isKept: true, rows, commands: [] };
  const indexOf = (wanted: string): number => rows.findIndex(({ id }) => id === wanted);
  const to = query.get("to") ?? rows[0]?.id ?? "";
  const from = query.get("from") ?? rows[indexOf(to) + 1]?.id ?? to;
  const [before, after] = [versions[indexOf(from)], versions[indexOf(to)]];
  const canReturn = before?.value !== undefined && indexOf(from) > 0;
  const commands = canReturn ? commandsOn(command, key, [`Put ${from} back`, "rollback", "--to", from]) : [];
  return { isKept: true, rows, comparison: { from, to, ...differenceOf(before, after) }, commands };
}
