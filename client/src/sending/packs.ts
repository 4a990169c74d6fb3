/**
 * Packs the plain puts and gets that leave together for one region, and divides a pack's result among them. Each call
 * stays an operation with its own deadline and sequence number. Only first attempts are packed: a retry travels alone.
 */
import { EMPTY_BYTES, TRACE_BYTES, writeTrace, type Clock } from "@rhea/common";
import {
  Command,
  CommandKind,
  CommandResult,
  KeyValue,
  PACK_LIMITS,
  ReadKind,
  isSessionWrite,
  toBytes,
} from "@rhea/proto";
import type { CallerSession, KvOperationInit, KvResult, SessionWrite } from "@rhea/proto";
import type { Operation, PackEntry, Response } from "./operation.js";
import type { Sessions } from "./session.js";

/** A larger put gains little, and would fill the pack. */
const MAX_PUT_BYTES = 4 << 10;
/** Its key is left out, because the caller has it. */
const ROW = KeyValue.decode(EMPTY_BYTES);
const APPLIED = CommandResult.decode(toBytes(CommandResult, { applied: true }));

const bytesOf = ({ key, value }: PackEntry): number => key.length + (value?.length ?? 0);

export const fitsPack = (entry: PackEntry): boolean => bytesOf(entry) <= MAX_PUT_BYTES;

/** Calls can share a pack if this is the same. */
function kindOf({ isWrite, idempotency, packEntry }: Operation): CallerSession | "puts" | "gets" | "entries" {
  if (isWrite) return isSessionWrite(idempotency) ? idempotency.session : "puts";
  return packEntry?.withRevisions === true ? "entries" : "gets";
}

/** Groups one region's operations into requests. The client's own writes keep their order. */
export function intoPacks(operations: readonly Operation[]): Operation[][] {
  const requests: Operation[][] = [];
  const packs = new Map<ReturnType<typeof kindOf>, { readonly calls: Operation[]; bytes: number }>();
  for (const operation of operations) {
    const [{ packEntry }, kind] = [operation, kindOf(operation)];
    if (packEntry === undefined) {
      requests.push([operation]);
      if (kind === "puts") packs.delete(kind);
      continue;
    }
    let open = packs.get(kind);
    if (
      open === undefined ||
      (open.bytes += bytesOf(packEntry)) > PACK_LIMITS.bytes ||
      open.calls.length === PACK_LIMITS.calls
    ) {
      packs.set(kind, (open = { calls: [], bytes: bytesOf(packEntry) }));
      requests.push(open.calls);
    }
    open.calls.push(operation);
  }
  return requests;
}

/** Encodes a pack from {@link intoPacks}. It gives the client's own puts their identities, which their retries keep. */
export function encodePack(id: number, calls: readonly Operation[], sessions: Sessions, clock: Clock): KvOperationInit {
  const entries = calls.map(({ packEntry }) => packEntry as PackEntry);
  const [first, kind] = [calls[0], CommandKind.CMD_PUT_EACH];
  if (first?.isWrite !== true) {
    const [keys, withRevisions] = [entries.map(({ key }) => key), entries[0]?.withRevisions];
    return { id, read: { kind: ReadKind.READ_GET_EACH, keys, withRevisions } };
  }
  if (isSessionWrite(first.idempotency)) {
    const seqs = calls.map(({ idempotency }) => (idempotency as SessionWrite).seq);
    return { id, command: toBytes(Command, { kind, ...first.idempotency.session, seq: seqs[0], seqs, entries }) };
  }
  const session = sessions.current(clock.monotonicMs(), calls.length);
  const issuedAt = Math.floor(clock.wallMs() + sessions.clockErrorMs);
  for (const call of calls) call.identity = { session, seq: session.begin(), issuedAt };
  const { clientId, lowestOutstanding } = session;
  const seq = first.identity?.seq;
  return { id, command: toBytes(Command, { kind, clientId, seq, lowestOutstanding, issuedAt, entries }) };
}

/** The field `traces` for the calls of a request. Undefined if none has a `traceparent`. */
export function tracesOf(calls: readonly Operation[]): Buffer | undefined {
  let traces: Buffer | undefined;
  for (let at = 0; at < calls.length; at++) {
    const traceparent = calls[at]?.traceparent;
    if (traceparent !== undefined)
      writeTrace((traces ??= Buffer.allocUnsafe(calls.length * TRACE_BYTES).fill(0)), at, traceparent);
  }
  return traces;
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
      const revision = read.revisions[at];
      if (revision !== undefined)
        one.entries = one.value === null ? [] : [{ ...ROW, value: one.value, revision, ttlMs: read.ttlsMs[at] ?? 0 }];
      deliver(at, response);
    }
  } else if (error !== null) {
    for (let at = 0; at < calls; at++) deliver(at, result);
  } else {
    const first = CommandResult.decode(result.commandResult).revision - calls + 1;
    for (let at = 0; at < calls; at++) deliver(at, { ...result, decoded: { ...APPLIED, revision: first + at } });
  }
}
