/**
 * Streams a Watch call's responses to the client, and completes a torn (partly sent) response after a replica fails. A
 * watcher's events encode to the same bytes on every replica, so the next replica resends them and the bytes that the
 * client already has are skipped.
 */
import { EMPTY_BYTES, GRPC_PREFIX_BYTES } from "@rhea/common";
import { WatchResponse } from "@rhea/proto/etcd";
import type { Call } from "../call.js";
import { ERRORS, decode } from "../status.js";

/** The first bytes of a response's fields. */
const TAG = { watchId: 0x10, fragment: 0x38, events: 0x5a } as const;

/** A response without its events. */
export type Head = Omit<WatchResponse, "events">;

/** A response that is being forwarded. */
interface Message {
  readonly head: Head;
  /** With gRPC's prefix. */
  readonly headBytes: number;
  /** Event bytes still to come. */
  missingBytes: number;
}

/**
 * Parses a response's first chunk. A replica encodes events last, after a header of under 128 bytes and at most two
 * varints.
 */
function messageOf(piece: Uint8Array): Message {
  let length = 0;
  for (let at = 1; at < GRPC_PREFIX_BYTES; at++) length = 256 * length + (piece[at] ?? 0);
  let at = GRPC_PREFIX_BYTES + 2 + (piece[GRPC_PREFIX_BYTES + 1] ?? 0);
  while (piece[at] === TAG.watchId || piece[at] === TAG.fragment) {
    do at++;
    while ((piece[at] ?? 0) >= 128);
    at++;
  }
  const headBytes = piece[at] === TAG.events ? at : piece.length;
  const head = decode(WatchResponse, piece.subarray(GRPC_PREFIX_BYTES, headBytes));
  return { head, headBytes, missingBytes: GRPC_PREFIX_BYTES + length - headBytes };
}

/** The position in the next replica's output while a torn response is completed. */
interface Repair {
  skipBytes: number;
  /** Its current response's bytes before the events. */
  start: Uint8Array;
  missingBytes: number;
}

export class Responses {
  readonly #call: Pick<Call, "write">;
  readonly #onComplete: (head: Head) => void;
  /** The response that the client is receiving. It stays set between fragments. */
  #open: Message | undefined;
  /** Event bytes forwarded for that response, including earlier fragments. */
  #passedBytes = 0;
  #repair: Repair | undefined;

  /** `onComplete` is called for each response, or its last fragment, just before its final bytes are forwarded. */
  constructor(call: Pick<Call, "write">, onComplete: (head: Head) => void) {
    this.#call = call;
    this.#onComplete = onComplete;
  }

  /** The torn response. Until it is complete, only its watcher may be created on the new replica. */
  get torn(): Head | undefined {
    return this.#repair && this.#open?.head;
  }

  /** Whether the client has only a part of a response, so that no other may be written. */
  get isPartlySent(): boolean {
    return this.#open !== undefined;
  }

  /**
   * Forwards a chunk, which never spans two messages. Returns false on backpressure. Throws `compactedDuringRead` if a
   * torn response is compacted, and what `onComplete` throws.
   */
  forward(piece: Uint8Array): boolean {
    return this.#repair === undefined ? this.#forward(piece) : this.#completeTorn(piece, this.#repair);
  }

  /** Call it when the replica is lost. */
  rewind(): void {
    this.#repair = this.#open && { skipBytes: this.#passedBytes, start: EMPTY_BYTES, missingBytes: 0 };
  }

  #forward(piece: Uint8Array): boolean {
    const begun = this.#open?.missingBytes === 0 ? undefined : this.#open;
    const message = (this.#open = begun ?? messageOf(piece));
    const eventBytes = piece.length - (begun === undefined ? message.headBytes : 0);
    message.missingBytes -= eventBytes;
    this.#passedBytes += eventBytes;
    if (message.missingBytes === 0 && !message.head.fragment) {
      this.#open = undefined;
      this.#passedBytes = 0;
      this.#onComplete(message.head);
    }
    return message.head.isBookmark || this.#call.write(piece);
  }

  #completeTorn(piece: Uint8Array, repair: Repair): boolean {
    let events = repair.missingBytes === 0 ? this.#takeStart(piece, repair) : piece;
    const consume = (bytes: number): Uint8Array => {
      const first = events.subarray(0, bytes);
      events = events.subarray(first.length);
      repair.missingBytes -= first.length;
      return first;
    };
    repair.skipBytes -= consume(repair.skipBytes).length;
    const remainder = consume(this.#open?.missingBytes ?? 0);
    const hasCapacity = remainder.length === 0 || this.#forward(remainder);
    if (repair.skipBytes > 0 || (this.#open?.missingBytes ?? 0) > 0) return hasCapacity;
    this.#repair = undefined;
    if (repair.missingBytes === 0) return hasCapacity;
    // The new response has more events than the torn one, so the remainder becomes a separate response.
    const rest = Buffer.concat([repair.start, events]);
    rest.writeUInt32BE(repair.start.length - GRPC_PREFIX_BYTES + repair.missingBytes, 1);
    return this.#forward(rest);
  }

  /** Returns the events in a response's first piece. */
  #takeStart(piece: Uint8Array, repair: Repair): Uint8Array {
    const { head, headBytes, missingBytes } = messageOf(piece);
    if (head.created) this.#onComplete(head);
    else if (head.canceled) throw ERRORS.compactedDuringRead;
    repair.start = new Uint8Array(piece.subarray(0, headBytes));
    repair.missingBytes = missingBytes;
    return piece.subarray(headBytes);
  }
}
