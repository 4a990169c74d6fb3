/** Resolves a command's STORE argument: an id, a name, or `host:port`, which needs no PD. */
import { RheaError } from "@rhea/common";
import type { Admin } from "@rhea/client";
import { wholeNumber, type CommandContext } from "./context.js";

type KnownStore = NonNullable<Awaited<ReturnType<Admin["stores"]>>[number]["store"]>;

/** The id of a store that is given by id or name. Throws NOT_FOUND. */
export async function storeIdOf(context: CommandContext, store: string): Promise<number> {
  if (!Number.isNaN(Number(store))) return wholeNumber(store, "store");
  return (await knownStore(context, store, "see rheactl stores")).storeId;
}

/**
 * The address of a store that is given by id, name or address. Throws NOT_FOUND, and UNAVAILABLE where another store
 * answers by now.
 */
export async function storeAddressOf(context: CommandContext, store: string): Promise<string> {
  if (store.includes(":")) return store;
  const { storeId, address } = await knownStore(context, store, "see rheactl stores, or give its host:port").catch(
    (thrown: unknown) => {
      const { code, message } = RheaError.from(thrown);
      if (code !== "DEADLINE_EXCEEDED") throw thrown;
      throw new RheaError(code, `store ${store}: without PD give its host:port: ${message}`, { cause: thrown });
    },
  );
  // The address of a dead store may have been taken over.
  const answering = (await (await context.admin()).storeWait(address)).storeId;
  if (answering === storeId) return address;
  throw new RheaError("UNAVAILABLE", `store ${store}: at its address ${address} store ${answering} answers`);
}

async function knownStore(context: CommandContext, text: string, advice: string): Promise<KnownStore> {
  const admin = await context.admin();
  // A reinitialized store shares its name with its lost predecessor, which is listed until its last peer is replaced.
  const lostLast = (await admin.stores()).toSorted((a, b) => Number(a.diskLost) - Number(b.diskLost));
  for (const { store } of lostLast)
    if (store !== null && (store.name === text || String(store.storeId) === text)) return store;
  throw new RheaError("NOT_FOUND", `store ${text}: no store has this name or id: ${advice}`);
}
