/**
 * What metrics call the operations of clients.
 *
 * The chart's alerts and the dashboard select by these names, so renaming a kind in the proto files affects them.
 */
import { CommandKind, ReadKind } from "@rhea/proto";

const lower = (name: string): string => name.replace(/^[A-Z]+_/, "").toLowerCase();
/** This command kind and all higher ones get no metrics. They are internal, or only for administrators. */
const FIRST_OWN_COMMAND: number = CommandKind.CMD_SPLIT;

/** A pack's calls count under their own kind. */
function named(kinds: Readonly<Record<string, number>>, end = Infinity): ReadonlyMap<number, string> {
  const wanted = Object.entries(kinds).filter(([name, kind]) => kind > 0 && kind < end && !name.endsWith("_EACH"));
  return new Map(wanted.map(([name, kind]) => [kind, lower(name)]));
}

/** By kind: `put`, `compare_and_put`. */
export const WRITE_NAMES = named(CommandKind, FIRST_OWN_COMMAND);
/** By kind: `get`, `reverse_scan`. */
export const READ_NAMES = named(ReadKind);
