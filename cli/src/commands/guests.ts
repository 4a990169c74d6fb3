/** `pd clusters`: manages guest clusters, which use this cluster's placement driver (PD) in place of their own. */
import { readFile } from "node:fs/promises";
import { resolve } from "node:path";
import { RheaError, decodeText } from "@rhea/common";
import { print, requireConfirmation, wholeNumber, type CommandContext } from "./context.js";

export async function listGuests(context: CommandContext): Promise<void> {
  const guests = await (await context.admin()).guests();
  const rows = guests.map(({ clusterId, name, state, problem, connectedStores, stores, regions, featureLevel }) => [
    clusterId,
    name,
    problem === "" ? state : `${state}: ${problem}`,
    `${connectedStores}/${stores}`,
    regions,
    featureLevel,
  ]);
  await print(context, guests, ["CLUSTER", "NAME", "STATE", "STORES", "REGIONS", "LEVEL"], rows);
}

export async function addGuest(
  context: CommandContext,
  id: string,
  options: { readonly name?: string; readonly guestCaFile?: string; readonly hasData?: boolean },
): Promise<void> {
  const clusterId = wholeNumber(id, "the cluster's id");
  const { guestCaFile, hasData } = options;
  const authorities = guestCaFile === undefined ? undefined : await readCaFile(resolve(context.cli.cwd, guestCaFile));
  const admin = await context.admin();
  const known = (await admin.guests()).find((guest) => guest.clusterId === clusterId);
  // What is not given stays as it is.
  const name = options.name ?? known?.name;
  await admin.addGuest({ clusterId, name, authorities: authorities ?? known?.authorities, hasData });
  const next =
    hasData === true
      ? "start its stores, then run rheactl pd rebuild as that cluster"
      : `start its stores with --cluster-id ${clusterId}`;
  const text = known === undefined ? `cluster ${clusterId} is admitted: ${next}` : `cluster ${clusterId} is updated`;
  await print(context, { clusterId, admitted: true }, ["RESULT"], [[text]]);
}

export async function removeGuest(
  context: CommandContext,
  id: string,
  { yes = false, force = false }: { readonly yes?: boolean; readonly force?: boolean },
): Promise<void> {
  const clusterId = wholeNumber(id, "the cluster's id");
  const question = `PD will never serve cluster ${clusterId} again. Type its id to continue: `;
  if (!yes) await requireConfirmation(context.cli, question, String(clusterId));
  await (await context.admin()).removeGuest(clusterId, { force });
  await print(context, { clusterId, removed: true }, ["RESULT"], [[`cluster ${clusterId} is removed`]]);
}

async function readCaFile(path: string): Promise<string> {
  const refuse = (why: string) => new RheaError("INVALID_ARGUMENT", `--guest-ca-file ${path}: ${why}`);
  const bytes = await readFile(path).catch((cause: unknown) => {
    throw refuse(RheaError.from(cause).message);
  });
  const text = decodeText(bytes, path);
  if (text.includes("PRIVATE KEY")) throw refuse("it holds a private key: give the CA's certificate alone");
  return text;
}
