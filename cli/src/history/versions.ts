/** `get KEY --version` and `diff KEY`: one version of a key, and the difference between two. */
import type { KeyVersion } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { ExitStatus } from "../command-line.js";
import { printText, type CommandContext } from "../commands/context.js";
import { changeLines, changeRecord } from "../preview/change-lines.js";
import { withoutSecrets } from "../preview/secrets.js";

export interface DiffFlags {
  readonly from?: string;
  readonly to?: string;
  readonly exitCode?: boolean;
}

const unavailable = (key: string, why: string): RheaError =>
  new RheaError("HISTORY_UNAVAILABLE", `key ${JSON.stringify(key)} ${why}: see rheactl history`);

function indexOf(key: string, versions: readonly KeyVersion[], wanted: string): number {
  const index = versions.findIndex(({ version }) => version === wanted);
  if (index < 0) throw unavailable(key, `has no version ${JSON.stringify(wanted)}`);
  return index;
}

/** Undefined for a deletion or an expiry. */
function valueOf(key: string, { change, value, version = "" }: KeyVersion): Buffer | undefined {
  if (change === "put" && value === undefined) throw unavailable(key, `no longer has the value of ${version}`);
  return value;
}

export async function valueAt(context: CommandContext, key: string, wanted: string): Promise<Buffer> {
  const versions = await (await context.client()).history(key);
  const found = versions[indexOf(key, versions, wanted)];
  const value = found && valueOf(key, found);
  if (value === undefined) throw new RheaError("NOT_FOUND", `version ${wanted} has deleted key ${JSON.stringify(key)}`);
  return value;
}

/** By default `to` is the newest version, and `from` the one before `to`. */
export async function diffVersions(context: CommandContext, key: string, flags: DiffFlags): Promise<void> {
  const client = await context.client();
  const versions = await client.history(key);
  const toIndex = flags.to === undefined ? 0 : indexOf(key, versions, flags.to);
  const [from, to] = [
    versions[flags.from === undefined ? toIndex + 1 : indexOf(key, versions, flags.from)],
    versions[toIndex],
  ];
  if (from === undefined || to === undefined) throw unavailable(key, "has no earlier version to compare with");
  const [before, after] = [valueOf(key, from), valueOf(key, to)];
  const ttlOf = ({ ttlMs }: KeyVersion): string => (ttlMs === undefined ? "none" : `${ttlMs}ms`);
  const note = before && after && from.ttlMs !== to.ttlMs ? `TTL ${ttlOf(to)}, was ${ttlOf(from)}` : undefined;
  const differs = note !== undefined || (before && after ? !before.equals(after) : before !== after);
  const changes = await withoutSecrets(client, differs ? [{ key: Buffer.from(key), before, after, note }] : []);
  const record = { from: from.version, to: to.version, changes: changes.map(changeRecord) };
  await printText(
    context,
    record,
    changes
      .flatMap(changeLines)
      .map((line) => `${line}\n`)
      .join(""),
  );
  if (differs && flags.exitCode === true) throw new ExitStatus(1);
}
