/** A batch of changes as server-sent events. It is encoded once, and each watcher's response refers to those bytes. */
import type { WatchEvent, WatchOptions } from "@rhea/client";
import { jsonLine, toLatin1 } from "@rhea/common";
import type { RelayBatch, RelayPosition, WatchRelay } from "@rhea/proto";
import { resumable } from "../http/connections.js";
import { eventHead, eventTail } from "../http/event-stream.js";
import { bytesToJson } from "../routes/fields.js";
import { hasPassed, justAfter, later, type Place } from "./positions.js";

export type Relay = WatchRelay<WatchOptions, WatchEvent>;

/** A change, and where its JSON lies in the batch's event. */
interface Span extends Place {
  readonly start: number;
  readonly end: number;
}

const HEAD = Buffer.from(`${eventHead("changes")}{"changes":[`);
const COMMA = Buffer.from(",");
/** Approximate memory of a span beside its key. */
const SPAN_BYTES = 128;

function changeToJson({ kind, key, value, version, previous, isPreviousOmitted }: WatchEvent): object {
  return {
    kind,
    ...bytesToJson("key", key),
    ...bytesToJson("value", value),
    version,
    ...bytesToJson("previous", previous),
    isPreviousOmitted,
  };
}

/** Throws if no request could bring the position back. */
export const idOf = (relay: Relay, position: RelayPosition): string => resumable(relay.encode(position));

const tailOf = (relay: Relay, position: RelayPosition): Buffer => Buffer.from(`]}${eventTail(idOf(relay, position))}`);

export class EncodedBatch {
  /** Its size in memory. */
  readonly bytes: number;
  /** The watchers that have yet to write it. It counts against the budget while there are any. */
  holders = 0;
  readonly #relay: Relay;
  readonly #end: RelayPosition;
  /** One event with all changes. */
  readonly #event: Buffer;
  readonly #spans: Span[] = [];

  constructor(relay: Relay, { changes, end }: RelayBatch) {
    this.#relay = relay;
    this.#end = end;
    const pieces: Buffer[] = [];
    let [at, spanBytes] = [0, 0];
    for (const change of changes) {
      const [before, json] = [at === 0 ? HEAD : COMMA, Buffer.from(jsonLine(changeToJson(relay.eventOf(change))))];
      const start = at + before.length;
      at = start + json.length;
      spanBytes += SPAN_BYTES + change.key.length;
      pieces.push(before, json);
      this.#spans.push({ step: change.step, key: toLatin1(change.key), start, end: at });
    }
    this.#event = Buffer.concat([...pieces, tailOf(relay, end)]);
    this.bytes = this.#event.length + spanBytes;
  }

  /** One event with the changes after `ahead`, or none. Without `ahead`, it has all changes. */
  *asOneEvent(ahead: RelayPosition | undefined): Generator<Buffer, void> {
    if (ahead === undefined) {
      yield this.#event;
      return;
    }
    const tail = tailOf(this.#relay, later(ahead, this.#end));
    let before: Buffer = HEAD;
    for (const span of this.#spans) {
      if (hasPassed(ahead, span)) continue;
      yield* [before, this.#event.subarray(span.start, span.end)];
      before = COMMA;
    }
    if (before === COMMA) yield tail;
  }

  /** An event for each change after `ahead`. The batch must be of one part of its position. */
  *asSingleEvents(ahead: RelayPosition | undefined): Generator<Buffer, void> {
    for (const span of this.#spans) {
      if (ahead !== undefined && hasPassed(ahead, span)) continue;
      const position = span === this.#spans.at(-1) ? this.#end : justAfter(this.#end, span);
      const tail = tailOf(this.#relay, ahead === undefined ? position : later(ahead, position));
      yield* [HEAD, this.#event.subarray(span.start, span.end), tail];
    }
  }
}
