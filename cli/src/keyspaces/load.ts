/** Fills a new keyspace from a source. It serves only once all has come, and is removed if not. */
import type { KeyspaceAdmin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { KEYSPACE_LOAD_LIMITS, KeyspaceState, type KeyspaceInfo, type KeyspaceSettingsInit } from "@rhea/proto";
import { KeyValue, LeaseGrantRequest } from "@rhea/proto/etcd";
import { interruptible, numberWithin, print, type CommandContext } from "../commands/context.js";
import { startProgress, type Progress } from "../notes.js";
import { keyText } from "../output.js";
import { recordOf, warnIfLocked } from "./manage.js";
import { settingsOf, type SettingsOptions } from "./settings.js";

/** An etcd at one revision. */
export interface Source {
  readonly keyCount: number;
  readonly isAuthEnabled: boolean;
  readonly leases: readonly { readonly id: bigint; readonly ttlSeconds: number }[];
  keys(): Iterable<KeyValue> | AsyncIterable<KeyValue>;
  /** Called when all is loaded. Gives the newest revision that the source has had; throws if what was read must not serve. */
  finish(): Promise<number>;
}

export interface LoadOptions extends SettingsOptions {
  readonly bumpRevision: string;
}

/** What one call of `load` stays under. */
const CALL = { rows: KEYSPACE_LOAD_LIMITS.rows, bytes: 2 << 20 };
const BATCH_BYTES = 512 << 10;
const MAX_REVISION = KEYSPACE_LOAD_LIMITS.revision;

/** `openSource` is called once the flags are known to be good and the name to be free. */
export async function loadKeyspace(
  context: CommandContext,
  name: string,
  options: LoadOptions,
  openSource: (progress: Progress) => Promise<Source>,
): Promise<void> {
  const settings = settingsOf(context.cli.cwd, name, options);
  const bump = numberWithin(options.bumpRevision, "--bump-revision", 1, MAX_REVISION);
  const { keyspaces } = await context.admin();
  refuseTaken(await keyspaces.describe(name));
  const progress = startProgress(context);
  const { info, ...counts } = await openSource(progress)
    .then((source) => {
      if (source.isAuthEnabled)
        progress.warn("the source has authentication on, and the keyspace will not: add its users and roles again");
      return interruptible(context.cli, ({ signal }) =>
        createFrom({ keyspaces, source, progress, signal }, name, settings, bump),
      );
    })
    .finally(() => progress.clear());
  await warnIfLocked(context, info);
  const leftOut = counts.leftOut === 0 ? "" : `; ${counts.leftOut} keys were left out, as their leases are gone`;
  const text = `keyspace ${name} serves ${counts.keys} keys and ${counts.leases} leases at revision ${info.revision}${leftOut}`;
  await print(context, { keyspace: recordOf(info), ...counts }, ["RESULT"], [[text]]);
}

function refuseTaken(info: KeyspaceInfo | undefined): void {
  if (info === undefined) return;
  const { name, state } = info;
  const advice =
    state === KeyspaceState.KEYSPACE_LOADING
      ? `is loading: unless another run is at work, begin anew after rheactl keyspace delete ${name}`
      : state === KeyspaceState.KEYSPACE_DELETING
        ? "is still being deleted: retry in a moment"
        : "exists, and was not changed: choose another name, or delete it first";
  throw new RheaError("ALREADY_EXISTS", `keyspace ${name} ${advice}`);
}

interface Loading {
  readonly keyspaces: KeyspaceAdmin;
  readonly source: Source;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

async function createFrom(loading: Loading, name: string, settings: KeyspaceSettingsInit, bump: number) {
  const { keyspaces, source, signal } = loading;
  const made = await keyspaces.create(name, { settings, forLoading: true });
  let isOpening = false;
  try {
    const counts = await fill(loading, made);
    const sourceRevision = await source.finish();
    const revision = sourceRevision + bump;
    if (revision > MAX_REVISION)
      throw new RheaError("INVALID_ARGUMENT", `it would begin at revision ${revision}, over ${MAX_REVISION}`);
    stopIfInterrupted(signal);
    isOpening = true;
    return { info: await keyspaces.open(made, revision), sourceRevision, ...counts };
  } catch (cause) {
    const { code, message } = RheaError.from(cause);
    // An opening whose answer was lost may have happened, and clients may have written since.
    const left = isOpening
      ? `all is loaded, and rheactl keyspace list shows whether ${name} serves; if not, delete it and begin anew`
      : await keyspaces.delete(made).then(
          () => `keyspace ${name} never served and is removed: once the cause is gone, run the command again`,
          () => `keyspace ${name} serves nobody: begin anew after rheactl keyspace delete ${name}`,
        );
    throw new RheaError(code, `${message}; ${left}`, { cause });
  }
}

function stopIfInterrupted(signal: AbortSignal): void {
  if (signal.aborted) throw new RheaError("CANCELLED", "interrupted");
}

async function fill({ keyspaces, source, progress, signal }: Loading, made: KeyspaceInfo) {
  const counts = { keys: 0, leases: source.leases.length, leftOut: 0 };
  let batch = { leases: [] as Uint8Array[], keys: [] as Uint8Array[] };
  let bytes = 0;
  let held = made;
  const send = async (): Promise<void> => {
    stopIfInterrupted(signal);
    held = await keyspaces.load(made, batch);
    [batch, bytes] = [{ leases: [], keys: [] }, 0];
    progress.show(`${counts.keys} of ${source.keyCount} keys`);
  };
  const add = async (kind: keyof typeof batch, row: Uint8Array): Promise<void> => {
    const rows = batch.leases.length + batch.keys.length;
    if (rows + 1 >= CALL.rows || (rows > 0 && bytes + row.length > BATCH_BYTES)) await send();
    batch[kind].push(row);
    bytes += row.length;
  };
  for (const { id, ttlSeconds } of source.leases)
    await add("leases", LeaseGrantRequest.encode({ id, ttl: ttlSeconds }).finish());
  const leases = new Set(source.leases.map(({ id }) => id));
  for await (const keyValue of source.keys()) {
    if (keyValue.lease !== 0n && !leases.has(keyValue.lease)) {
      counts.leftOut++;
      continue;
    }
    const row = KeyValue.encode(keyValue).finish();
    if (row.length >= CALL.bytes) {
      const what = `key ${keyText(keyValue.key.subarray(0, 200))} has ${row.length} bytes with its value`;
      throw new RheaError(
        "VALUE_TOO_LARGE",
        `${what}, and a keyspace takes under ${CALL.bytes}: delete it at the source`,
      );
    }
    await add("keys", row);
    counts.keys++;
  }
  if (bytes > 0) await send();
  if (counts.keys + counts.leftOut !== source.keyCount || held.keys !== counts.keys) {
    const figures = `the source has ${source.keyCount}, ${counts.keys} were sent, ${counts.leftOut} left out, and ${held.keys} arrived`;
    throw new RheaError("CORRUPTION", `the keys do not add up: ${figures}`);
  }
  return counts;
}
