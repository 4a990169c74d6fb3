/** Resolves a command's STORE argument: an id, a name, or `host:port`, which needs no PD. */
import { RheaError } from "@rhea/common";
import type { Admin } from "@rhea/client";
import { warn } from "../diagnostics.js";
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

/**
 * Calls `visit` for the given store, or else for each that PD knows. Then a failure is a warning, and the others go on.
 */
export async function forEachStore<T>(
  context: CommandContext,
  only: string | undefined,
  visit: (store: string) => Promise<T>,
): Promise<{ readonly results: T[]; readonly firstError?: RheaError | undefined }> {
  if (only !== undefined) return { results: [await visit(only)] };
  const names = (await (await context.admin()).stores()).flatMap(({ store }) => (store === null ? [] : [store.name]));
  const results: T[] = [];
  let firstError: RheaError | undefined;
  for (const name of new Set(names)) {
    try {
      results.push(await visit(name));
    } catch (thrown) {
      const error = RheaError.from(thrown);
      firstError ??= error;
      warn(context, `store ${name}: ${error.code}: ${error.message}`, { store: name, code: error.code });
    }
  }
  return { results, firstError };
}

async function knownStore(context: CommandContext, text: string, advice: string): Promise<KnownStore> {
  const admin = await context.admin();
  // A reinitialized store shares its name with its lost predecessor, which is listed until its last peer is replaced.
  const lostLast = (await admin.stores()).toSorted((a, b) => Number(a.diskLost) - Number(b.diskLost));
  for (const { store } of lostLast)
    if (store !== null && (store.name === text || String(store.storeId) === text)) return store;
  throw new RheaError("NOT_FOUND", `store ${text}: no store has this name or id: ${advice}`);
}
