/** The field `session`, by which stores deduplicate a write of a batch (docs/internals/batches.md). */
import { hash } from "node:crypto";
import { FINGERPRINT_BYTES, IDEMPOTENCY, isSessionWrite } from "@rhea/proto";
import type { CallerIdentity, CallerSession, IdempotentOptions } from "@rhea/proto";
import { invalid } from "../http/problem.js";

const FIELD = /^([\da-f]{40}),(\d{1,15}),(\d{1,15},\d{1,15})$/;

const idFrom = (data: string): Buffer => hash("sha256", data, "buffer").subarray(0, 16);

/** Returns a parser for the writes of one batch. A session outlasts a revocation, which renames its user. */
export function sessionParser(): (field: string) => IdempotentOptions {
  const sessions = new Map<string, CallerSession>();
  return (field) => {
    const [, id = "", seq, state] = FIELD.exec(field) ?? [];
    if (state === undefined) throw invalid("session must be ID,SEQ,LOWEST,ISSUED, with 40 hex digits as its ID");
    let session = sessions.get(id + state);
    if (session === undefined) {
      const [lowestOutstanding = 0, issuedAt = 0] = state.split(",").map(Number);
      // Gateways of every release must derive the same id, so the final space stays.
      session = { clientId: idFrom(`session ${id} `), lowestOutstanding, issuedAt };
      sessions.set(id + state, session);
    }
    return { [IDEMPOTENCY]: { session, seq: Number(seq) } };
  };
}

/** 16 secret bytes that are the same for all attempts of one write. */
export function idOf(identity: CallerIdentity): Buffer {
  return isSessionWrite(identity)
    ? idFrom(`${identity.session.clientId.toString("hex")} ${identity.seq}`)
    : identity.id;
}

/** Turns a session's write into one with an idempotency key, for which a region records the ranges that it deleted. */
export function withKey(once: IdempotentOptions | undefined): IdempotentOptions | undefined {
  const identity = once?.[IDEMPOTENCY];
  if (!isSessionWrite(identity)) return once;
  const { issuedAt } = identity.session;
  return { [IDEMPOTENCY]: { id: idOf(identity), issuedAt, fingerprint: Buffer.alloc(FINGERPRINT_BYTES) } };
}
