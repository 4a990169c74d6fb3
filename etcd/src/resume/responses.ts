/** Passes a Watch call's responses on whole, with all their fragments: no other replica could finish one that the client has a part of. */
import { WatchResponse } from "@rhea/proto/etcd";
import { Loan, type Budget } from "../budget.js";
import { PREFIX_BYTES, type Call } from "../call.js";
import { decode } from "../status.js";
import { unpooled } from "../unpooled.js";

/** The first bytes of a response's fields. */
const TAG = { watchId: 0x10, fragment: 0x38, events: 0x5a } as const;

/** A response without its events. A replica sends those last, after a header of under 128 bytes and two numbers at most. */
function headOf(piece: Uint8Array): WatchResponse {
  let at = PREFIX_BYTES + 2 + (piece[PREFIX_BYTES + 1] ?? 0);
  while (piece[at] === TAG.watchId || piece[at] === TAG.fragment) {
    do at++;
    while ((piece[at] ?? 0) >= 128);
    at++;
  }
  return decode(WatchResponse, piece.subarray(PREFIX_BYTES, piece[at] === TAG.events ? at : piece.length));
}

function lengthOf(piece: Uint8Array): number {
  let length = 0;
  for (let at = 1; at < PREFIX_BYTES; at++) length = 256 * length + (piece[at] ?? 0);
  return PREFIX_BYTES + length;
}

export class Responses {
  /** The client has a part of a response, which there was no room to hold back. */
  isTorn = false;
  readonly #call: Pick<Call, "write">;
  readonly #onWhole: (head: WatchResponse) => boolean;
  /** For what is held back, and afterwards until the client has read it. */
  readonly #loan: Loan;
  #held: Uint8Array[] = [];
  /** Of the loan, for the response under way. */
  #reservedBytes = 0;
  #head: WatchResponse | undefined;
  #missingBytes = 0;
  #isBlocked = false;

  /** `onWhole` says whether the client is to get the response. */
  constructor(call: Pick<Call, "write">, budget: Budget, onWhole: (head: WatchResponse) => boolean) {
    this.#call = call;
    this.#loan = new Loan(budget);
    this.#onWhole = onWhole;
  }

  /** No piece has bytes of two messages. False: wait for the client to read. Throws what `onWhole` throws. */
  take(piece: Uint8Array): boolean {
    const head = (this.#head ??= this.#begin(piece));
    this.#missingBytes -= piece.length;
    if (this.#missingBytes <= 0) this.#head = undefined;
    if (this.#head !== undefined || head.fragment) {
      if (this.isTorn) this.#pass(piece);
      else this.#held.push(unpooled(piece));
    } else if (this.#onWhole(head)) {
      this.isTorn = false;
      this.#pass(piece);
    } else return true;
    return !this.#isBlocked;
  }

  onDrain(): void {
    this.#isBlocked = false;
    this.#loan.giveBack(this.#loan.bytes - this.#reservedBytes);
  }

  /** The rest of the response under way will not come. */
  drop(): void {
    this.#loan.giveBack(this.#reservedBytes);
    [this.#held, this.#reservedBytes, this.#head] = [[], 0, undefined];
  }

  close(): void {
    this.drop();
    this.#loan.giveBack();
  }

  #begin(piece: Uint8Array): WatchResponse {
    const head = headOf(piece);
    const length = (this.#missingBytes = lengthOf(piece));
    if (this.isTorn || (length === piece.length && !head.fragment)) return head;
    if (this.#loan.take(length)) this.#reservedBytes += length;
    else this.isTorn = true;
    return head;
  }

  #pass(piece: Uint8Array): void {
    this.#reservedBytes = 0;
    if (this.#held.length > 0) for (const held of this.#held.splice(0)) this.#write(held);
    this.#write(piece);
    if (!this.#isBlocked) this.#loan.giveBack();
  }

  #write(piece: Uint8Array): void {
    if (!this.#call.write(piece)) this.#isBlocked = true;
  }
}
