/**
 * `keyspace restore --replace`: a snapshot takes the place of a keyspace, which keeps its users, owner and settings.
 */
import { RheaError } from "@rhea/common";
import { KEPT_AUTH_LEVEL, KeyspaceState, type KeyspaceInfo, type KeyspaceSettingsInit } from "@rhea/proto";
import { requireConfirmation, type CommandContext } from "../commands/context.js";

const POLL_MS = 100;

/** Whether it serves, or an interrupted rollback has left it closed. */
export const isReplaceable = ({ state, replaced }: KeyspaceInfo): boolean =>
  state === KeyspaceState.KEYSPACE_SERVING ||
  (state === KeyspaceState.KEYSPACE_LOADING && replaced?.keepsAuth === true);

/** The keyspace's settings, except those that flags give. */
export function settingsOver(live: KeyspaceInfo, given: KeyspaceSettingsInit): KeyspaceSettingsInit {
  return { ...live.settings, ...Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) };
}

/** Asks, deletes the keys of `live`, and resolves to its successor once that can be loaded. */
export async function replaceKeyspace(
  context: CommandContext,
  live: KeyspaceInfo,
  { settings, yes }: { readonly settings: KeyspaceSettingsInit; readonly yes: boolean },
): Promise<KeyspaceInfo> {
  const { name, id, owner, keys } = live;
  const admin = await context.admin();
  if ((await admin.clusterInfo()).featureLevel < KEPT_AUTH_LEVEL)
    throw new RheaError("VERSION_UNSUPPORTED", "--replace needs release 0.7.0 on every store and PD member");
  const question = `The snapshot will replace the ${keys} keys of keyspace ${name}. Type its name to continue: `;
  if (!yes) await requireConfirmation(context.cli, question, name);
  const originId = (await admin.keyspaces.describeWithAuth(name))?.originId ?? id;
  const replacement = { forLoading: true, replacesId: id, keepsAuth: true, originId, owner, settings };
  const created = await admin.keyspaces.create(name, replacement);
  for (;;) {
    const info = await admin.keyspaces.describe(name);
    if (info?.id !== created.id)
      throw new RheaError("OPERATION_REFUSED", `keyspace ${name} was replaced or deleted meanwhile`);
    if (info.replaced?.hasRows !== true) return info;
    await context.cli.sleep(POLL_MS);
  }
}
