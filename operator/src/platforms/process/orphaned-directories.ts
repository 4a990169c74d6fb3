import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { directoryState } from "./data-files.js";
import type { Layout } from "./layout.js";
import type { OperatorState, PdEntry } from "./state-file.js";

/** The updated state, and the names of the adopted members. */
export interface AdoptedDirectories {
  readonly state: OperatorState;
  readonly names: readonly string[];
}

/**
 * At startup, adopts stores and PD members that have a directory but no entry in the state file. That happens only if
 * the file is an older copy, and their regions may need them for a quorum. Any that PD has removed are deleted again by
 * the plan.
 */
export function adoptOrphanedDirectories(layout: Layout, state: OperatorState): AdoptedDirectories {
  const pds = find(layout, layout.pdDir(""), `${state.name}-pd-`, state.pds);
  const stores = find(layout, layout.storeDir(""), `${state.name}-store-`, state.stores);
  const names = [...pds, ...stores].map(({ name }) => name);
  if (names.length === 0) return { state, names };
  return {
    names,
    state: {
      ...state,
      pds: [...state.pds, ...pds],
      stores: [...state.stores, ...stores.map((entry) => ({ ...entry, drainedByOperator: false }))],
      nextPdOrdinal: after(state.nextPdOrdinal, pds),
      nextOrdinal: after(state.nextOrdinal, stores),
    },
  };
}

const after = (next: number, entries: readonly PdEntry[]): number =>
  Math.max(next, ...entries.map(({ ordinal }) => ordinal + 1));

function find(layout: Layout, folder: string, prefix: string, known: readonly PdEntry[]): PdEntry[] {
  if (directoryState(folder) === "missing") return [];
  return readdirSync(folder)
    .filter((name) => name.startsWith(prefix) && /^\d+$/.test(name.slice(prefix.length)))
    .filter((name) => !known.some((entry) => entry.name === name))
    .filter((name) => directoryState(join(folder, name)) === "present")
    .map((name) => ({ name, ordinal: Number(name.slice(prefix.length)), ...portsOf(layout, name), initialised: true }))
    .sort((a, b) => a.ordinal - b.ordinal);
}

/** Reads the ports from the config file of a process, which may still be running. 0 means that new ones are picked. */
function portsOf(layout: Layout, name: string): Pick<PdEntry, "port" | "statusPort" | "etcdPort"> {
  let text = "";
  try {
    text = readFileSync(layout.configFile(name), "utf8");
  } catch {
    // The config file is lost too.
  }
  const port = (key: string): number => Number(new RegExp(`^${key}: .*:(\\d+)"?$`, "m").exec(text)?.[1] ?? 0);
  return { port: port("address"), statusPort: port("statusAddress"), etcdPort: port("etcd:(?:\n .*)*?\n +address") };
}
