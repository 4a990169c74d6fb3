/**
 * Holds a commit's response until its intents are resolved, for a client that wants the revisions of its puts. A put in
 * another region gets its revision only then.
 */
import { EMPTY_BYTES, toLatin1 } from "@rhea/common";
import { CommandResult, RANGE_CHECKS_LEVEL, TxnResult, toBytes, type KeyValue } from "@rhea/proto";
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
  { context }: Region,
  pending: PendingCommand,
  remote: readonly KeyValue[],
): HeldResponse | undefined {
  const { id, command, sink } = pending;
  if (!command.withRevisions || context.featureLevel < RANGE_CHECKS_LEVEL || !remote.some(isPut)) return undefined;
  let response: Uint8Array | undefined;
  const holding: ReplySink = {
    read: () => undefined,
    onValuesRead: (count) => sink.onValuesRead?.(count),
    command: (_, result) => void (response = result),
    error: (_, error) => sink.error(id, error),
  };
  const release: HeldResponse["release"] = (resolves) => {
    if (response === undefined) return;
    sink.command(id, resolves ? withRevisions(response, command.entries.filter(isPut), resolves) : response);
    response = undefined;
  };
  return { pending: { ...pending, sink: holding }, release };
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
