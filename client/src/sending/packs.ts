/**
 * Packs the plain puts and gets that leave together for one region, and divides a pack's result among them. Each call
 * stays an operation with its own deadline and sequence number. Only first attempts are packed: a retry travels alone.
 */
import type { Clock } from "@rhea/common";
import { Command, CommandKind, CommandResult, PACK_LIMITS, ReadKind, toBytes } from "@rhea/proto";
import type { KvOperationInit, KvResult } from "@rhea/proto";
import type { Operation, PackEntry, Response } from "./operation.js";
import type { Sessions } from "./session.js";

/** A larger put gains little, and would fill the pack. */
const MAX_PUT_BYTES = 4 << 10;
const APPLIED = CommandResult.decode(toBytes(CommandResult, { applied: true }));

const bytesOf = ({ key, value }: PackEntry): number => key.length + (value?.length ?? 0);

export const fitsPack = (entry: PackEntry): boolean => bytesOf(entry) <= MAX_PUT_BYTES;

/** Groups one region's operations into requests. Writes keep their order. */
export function intoPacks(operations: readonly Operation[]): Operation[][] {
  const requests: Operation[][] = [];
  const [puts, gets] = [
    { calls: [] as Operation[], bytes: Infinity },
    { calls: [] as Operation[], bytes: Infinity },
  ];
  for (const operation of operations) {
    const { packEntry, isWrite } = operation;
    if (packEntry === undefined) {
      requests.push([operation]);
      if (isWrite) puts.bytes = Infinity;
      continue;
    }
    const open = isWrite ? puts : gets;
    if ((open.bytes += bytesOf(packEntry)) > PACK_LIMITS.bytes || open.calls.length === PACK_LIMITS.calls) {
      requests.push((open.calls = []));
      open.bytes = bytesOf(packEntry);
    }
    open.calls.push(operation);
  }
  return requests;
}

/** Encodes a pack from {@link intoPacks}. It gives puts their identities, which their retries keep. */
export function encodePack(id: number, calls: readonly Operation[], sessions: Sessions, clock: Clock): KvOperationInit {
  const entries = calls.map(({ packEntry }) => packEntry as PackEntry);
  if (calls[0]?.isWrite !== true)
    return { id, read: { kind: ReadKind.READ_GET_EACH, keys: entries.map(({ key }) => key) } };
  const session = sessions.current(clock.monotonicMs(), calls.length);
  const issuedAt = Math.floor(clock.wallMs() + sessions.clockErrorMs);
  for (const call of calls) call.identity = { session, seq: session.begin(), issuedAt };
  const { clientId, lowestOutstanding } = session;
  const seq = calls[0].identity?.seq;
  return {
    id,
    command: toBytes(Command, { kind: CommandKind.CMD_PUT_EACH, clientId, seq, lowestOutstanding, issuedAt, entries }),
  };
}

/** Calls `deliver` with the response that each of a pack's calls would have got alone. It is valid only meanwhile. */
export function divideResult(result: KvResult, calls: number, deliver: (at: number, response: Response) => void): void {
  const { error, read } = result;
  if (read !== null) {
    const values = read.value ?? new Uint8Array();
    const one = { ...read };
    const response = { ...result, read: one };
    let end = 0;
    for (let at = 0; at < calls; at++) {
      const size = read.valueSizes[at] ?? 0;
      one.exists = size > 0;
      one.value = size === 0 ? null : values.subarray(end, (end += size - 1));
      deliver(at, response);
    }
  } else if (error !== null) {
    for (let at = 0; at < calls; at++) deliver(at, result);
  } else {
    const first = CommandResult.decode(result.commandResult).revision - calls + 1;
    for (let at = 0; at < calls; at++) deliver(at, { ...result, decoded: { ...APPLIED, revision: first + at } });
  }
}
