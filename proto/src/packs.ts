/**
 * A pack is several calls of one client for one region in one operation: CMD_PUT_EACH or READ_GET_EACH. It means
 * exactly what its calls mean in that order, so a store may unpack it at any step (docs/internals/client.md).
 */
import { CommandKind, ReadKind, type Command, type Read } from "../gen/rhea.js";

export const isPackOfPuts = ({ kind, txn }: Command): boolean => kind === CommandKind.CMD_PUT_EACH && txn === null;

export const isPackOfGets = ({ kind }: Read): boolean => kind === ReadKind.READ_GET_EACH;

/** How many calls a command stands for. */
export const callsIn = (command: Command): number => (isPackOfPuts(command) ? command.entries.length : 1);

export const seqInPack = ({ seq, seqs }: Command, at: number): number => seqs[at] ?? seq + at;

export function putsOf(pack: Command): Command[] {
  const kind = CommandKind.CMD_PUT;
  return pack.entries.map(({ key, value }, at) => ({
    ...pack,
    kind,
    seq: seqInPack(pack, at),
    key,
    value,
    entries: [],
    seqs: [],
  }));
}

export function getsOf(pack: Read): Read[] {
  if (pack.withRevisions) return pack.keys.map((key) => ({ ...pack, kind: ReadKind.READ_MULTI_GET, key, keys: [key] }));
  return pack.keys.map((key) => ({ ...pack, kind: ReadKind.READ_GET, key, keys: [] }));
}

/** The request id of a pack's call. The ids of its calls follow its own. */
export const idInPack = (packId: number, at: number): number => packId + 1 + at;
