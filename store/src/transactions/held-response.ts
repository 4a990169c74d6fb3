/**
 * Holds a commit's response until its intents are resolved, for a client that wants the revisions of its puts. A put in
 * another region gets its revision only then.
 */
import { EMPTY_BYTES, toLatin1 } from "@rhea/common";
import { Command, CommandKind, CommandResult, TxnResult, toBytes, type KeyValue } from "@rhea/proto";
import type { Region } from "../region/region.js";
import type { PendingCommand, ReplySink } from "../region/reply-sink.js";
import { isPut } from "../region/transactions/operations.js";

export interface HeldResponse {
  /** Propose this in place of the client's request. */
  readonly pending: PendingCommand;
  /** Sends the response, if there is one. Revisions that the results of the resolves lack stay 0. Idempotent. */
  readonly release: (resolves?: readonly CommandResult[]) => void;
}

/** Undefined if the response need not wait. `remote`: the operations in other regions. */
export function holdResponse(
  region: Region,
  pending: PendingCommand,
  remote: readonly KeyValue[],
): HeldResponse | undefined {
  const { id, command, sink } = pending;
  if (!command.withRevisions || !remote.some(isPut)) return undefined;
  let response: Uint8Array | undefined;
  const holding: ReplySink = {
    read: () => undefined,
    onValuesRead: (count) => sink.onValuesRead?.(count),
    command: (_, result) => void (response = result),
    error: (_, error) => sink.error(id, error),
  };
  const release: HeldResponse["release"] = (resolves) => {
    if (response === undefined) return;
    const result = resolves ? withRevisions(response, command.entries.filter(isPut), resolves) : response;
    response = undefined;
    if (resolves && command.idempotency !== null) recordResult(region, pending, result);
    else sink.command(id, result);
  };
  return { pending: { ...pending, sink: holding }, release };
}

/** Makes repeats of an idempotency key return the revisions too, and then responds, whether or not that worked. */
function recordResult(region: Region, pending: PendingCommand, value: Uint8Array): void {
  const { clientId, issuedAt, idempotency } = pending.command;
  const bytes = toBytes(Command, { kind: CommandKind.CMD_CLAIM, clientId, issuedAt, idempotency, value });
  const respond = (): void => pending.sink.command(pending.id, value);
  const sink: ReplySink = { read: () => undefined, command: respond, error: respond };
  region.proposals.submit({ ...pending, sink, command: Command.decode(bytes), bytes }, undefined);
}

function withRevisions(
  response: Uint8Array,
  puts: readonly KeyValue[],
  resolves: readonly CommandResult[],
): Uint8Array {
  const resolved = new Map<string, number>();
  for (const { value, revision } of resolves)
    for (const key of TxnResult.decode(value ?? EMPTY_BYTES).putKeys) resolved.set(toLatin1(key), revision);
  const result = CommandResult.decode(response);
  const { values, revisions: local } = TxnResult.decode(result.value ?? EMPTY_BYTES);
  const revisions = puts.map(({ key }, at) => resolved.get(toLatin1(key)) ?? local[at] ?? 0);
  return toBytes(CommandResult, { ...result, value: toBytes(TxnResult, { values, revisions }) });
}
