/** The reads of one stream that wait for a lock or a change. They count apart from its open operations, as they are no work. */
import { RheaError } from "@rhea/common";
import type { ParkedRead, ReplySink } from "../region/reply-sink.js";

/** They take at most so much memory. */
const MOST_BYTES = { ofUser: 16 << 20, ofStore: 64 << 20 } as const;
/** Who finds no room asks again after so long. */
const RETRY_MS = 250;

/** Counts the parked reads of a user, or of a store. */
interface Tally {
  parkedBytes: number;
}

/** What they need of their stream. */
interface Stream {
  readonly read: ReplySink["read"];
  /** See {@link ParkedRead.resume}. */
  readonly resume: (id: number, ...read: Parameters<ParkedRead["resume"]>) => ReplySink | undefined;
}

export class ParkedReads {
  readonly #stream: Stream;
  readonly #user: Tally;
  readonly #store: Tally;
  /** For each, what to call when the stream ends, and its bytes. */
  readonly #parked = new Map<() => void, number>();

  constructor(stream: Stream, user: Tally, store: Tally) {
    this.#stream = stream;
    this.#user = user;
    this.#store = store;
  }

  /** See {@link ReplySink.park}. */
  add(id: number, bytes: number, onGone: () => void): ParkedRead {
    const [ofUser, ofStore] = [this.#user.parkedBytes, this.#store.parkedBytes];
    if (ofUser >= MOST_BYTES.ofUser || ofStore >= MOST_BYTES.ofStore) {
      const what = `calls that wait for locks or changes take ${ofUser} bytes for this user and ${ofStore} in all at this store`;
      throw new RheaError("SERVER_BUSY", `${what}; retry later`, { details: { retryAfterMs: RETRY_MS } });
    }
    this.#parked.set(onGone, bytes);
    this.#count(bytes);
    return {
      answer: (result) => {
        if (this.#take(onGone)) this.#stream.read(id, result);
      },
      resume: (read) => (this.#take(onGone) ? this.#stream.resume(id, read) : undefined),
    };
  }

  close(): void {
    for (const onGone of [...this.#parked.keys()]) if (this.#take(onGone)) onGone();
  }

  /** False: it has left already. */
  #take(onGone: () => void): boolean {
    this.#count(-(this.#parked.get(onGone) ?? 0));
    return this.#parked.delete(onGone);
  }

  #count(bytes: number): void {
    this.#user.parkedBytes += bytes;
    this.#store.parkedBytes += bytes;
  }
}
