import { jointCommittedIndex, type AckedIndexer } from "./quorum.js";
import type { ConfState, Message, PeerId } from "./types.js";

/** A read waiting for proof that its leader still leads. */
export interface PendingRead {
  readonly sequence: number;
  /** The commit index when the read arrived; the read must see everything up to it. */
  readonly index: number;
  readonly request: Message;
}

const CONTEXT_BYTES = 8;

/**
 * Encodes a read's sequence as the context of a heartbeat. node/clients/read-index.ts also uses it, and decodes the 8
 * big-endian bytes itself.
 */
export function encodeReadSequence(sequence: number): Uint8Array {
  // No DataView: it would make V8 allocate these bytes outside of its heap.
  const out = new Uint8Array(CONTEXT_BYTES);
  for (let at = CONTEXT_BYTES - 1, rest = sequence; rest > 0; rest = Math.floor(rest / 256)) out[at--] = rest % 256;
  return out;
}

/** Decodes the context of a heartbeat or its response; 0 when it carries no read. */
export function decodeReadSequence(context: Uint8Array | undefined): number {
  if (context?.length !== CONTEXT_BYTES) return 0;
  let sequence = 0;
  for (let at = 0; at < CONTEXT_BYTES; at++) sequence = sequence * 256 + (context[at] ?? 0);
  return sequence;
}

/**
 * Holds a leader's pending reads (thesis 6.4). Every read gets the next number of a sequence that never repeats within
 * a term; peers echo the highest they were asked. An echo confirms that read and all before it, so what a quorum has
 * echoed may be answered. Callers' own contexts play no part: two reads with one context stay two reads.
 */
export class ReadOnlyQueue implements AckedIndexer {
  #pending: PendingRead[] = [];
  #lastSequence = 0;
  readonly #acked = new Map<PeerId, number>();

  get isEmpty(): boolean {
    return this.#pending.length === 0;
  }

  /** The sequence number of the newest pending read, or 0 if there is none. */
  get lastPending(): number {
    return this.#pending.at(-1)?.sequence ?? 0;
  }

  /** Returns the next number, of a round that carries no read of its own. */
  nextSequence(): number {
    return ++this.#lastSequence;
  }

  /** Adds a read and returns its sequence. */
  add(index: number, request: Message): number {
    this.#lastSequence++;
    this.#pending.push({ sequence: this.#lastSequence, index, request });
    return this.#lastSequence;
  }

  ack(id: PeerId, sequence: number): void {
    if (sequence <= this.#lastSequence && sequence > this.ackedIndex(id)) this.#acked.set(id, sequence);
  }

  ackedIndex(id: PeerId): number {
    return this.#acked.get(id) ?? 0;
  }

  /** Returns the highest number that a quorum has confirmed. */
  confirmed(conf: ConfState): number {
    return jointCommittedIndex(conf.voters, conf.votersOutgoing, this);
  }

  /** Takes out the reads that a quorum has confirmed, oldest first. */
  takeConfirmed(conf: ConfState): readonly PendingRead[] {
    const confirmed = this.confirmed(conf);
    let count = 0;
    while (count < this.#pending.length && (this.#pending[count] as PendingRead).sequence <= confirmed) count++;
    return this.#pending.splice(0, count);
  }

  /** Drops all reads; the sequence continues, so that nothing of an earlier term can confirm a later read. */
  clear(): void {
    this.#pending = [];
    this.#acked.clear();
  }
}
