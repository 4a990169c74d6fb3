/**
 * A stream whose two ends are in one process. Messages cross as bytes, as they would on a network: neither end sees
 * what the other does with its objects and buffers afterwards.
 *
 * Listeners run in a later event-loop iteration, never within `send` or `close`. A clean close reaches the other end
 * after the queued messages, and an error discards them. Each listener gets `onClose` once, and nothing after it.
 */
import { RheaError, type RpcStream, type Scheduler, type StreamListener } from "@rhea/common";

/** Above this many queued bytes `send` returns false, as over gRPC. */
const HIGH_WATER_BYTES = 4 << 20;

/** How one end writes and reads. */
export interface Codec<In, Out> {
  readonly encode: (message: Out) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => In;
  /** A longer message that this end sends breaks the stream. */
  readonly maxBytes: number;
}

/** One direction. Invariant: `bytes` is the length of all `messages`. */
interface Queue {
  messages: Uint8Array[];
  bytes: number;
  /** Whether the sender has ended the stream after the queued messages. */
  hasEnded: boolean;
  /** `send` has returned false, and the sender has not been notified of a drain yet. */
  isFull: boolean;
}

/** The state that both ends share. */
class Link {
  error: Error | undefined;
  readonly ends: { wake(): void }[] = [];

  break(error: Error): void {
    this.error ??= error;
    this.wake();
  }

  wake(): void {
    for (const end of this.ends) end.wake();
  }
}

interface EndParts<In, Out> {
  readonly scheduler: Scheduler;
  readonly link: Link;
  readonly incoming: Queue;
  readonly outgoing: Queue;
  readonly codec: Codec<In, Out>;
  readonly onClosed: () => void;
}

class StreamEnd<In, Out> implements RpcStream<In, Out> {
  readonly remote = "this process";
  readonly #parts: EndParts<In, Out>;
  #listener: StreamListener<In> | undefined;
  #isHeld = false;
  /** A dispatch is scheduled or running. It ends by waking both ends, so no event is missed meanwhile. */
  #isDue = false;
  #isClosed = false;

  constructor(parts: EndParts<In, Out>) {
    this.#parts = parts;
    parts.link.ends.push(this);
  }

  get queuedBytes(): number {
    return this.#parts.link.error === undefined ? this.#parts.outgoing.bytes : 0;
  }

  listen(listener: StreamListener<In>): void {
    this.#listener = listener;
    this.wake();
  }

  send(message: Out): boolean {
    const { link, outgoing, codec } = this.#parts;
    if (link.error !== undefined || outgoing.hasEnded) return false;
    const bytes = codec.encode(message);
    if (bytes.length > codec.maxBytes) {
      link.break(
        new RheaError("BATCH_TOO_LARGE", `a message has ${bytes.length} bytes, ${codec.maxBytes} are allowed`),
      );
      return false;
    }
    outgoing.messages.push(bytes);
    outgoing.bytes += bytes.length;
    outgoing.isFull ||= outgoing.bytes > HIGH_WATER_BYTES;
    link.wake();
    return !outgoing.isFull;
  }

  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.wake();
  }

  close(error?: Error): void {
    const { link, outgoing } = this.#parts;
    if (outgoing.hasEnded) return;
    outgoing.hasEnded = true;
    if (error === undefined) link.wake();
    else link.break(error);
  }

  /** Schedules a dispatch if the listener has events. */
  wake(): void {
    if (this.#isDue || this.#isClosed || this.#listener === undefined) return;
    const { scheduler, link, incoming } = this.#parts;
    const hasEvents = incoming.messages.length > 0 ? !this.#isHeld : incoming.hasEnded;
    if (!hasEvents && !this.#hasDrained() && link.error === undefined) return;
    this.#isDue = true;
    scheduler.nextTurn(this.#dispatch);
  }

  #hasDrained(): boolean {
    const { outgoing } = this.#parts;
    return outgoing.isFull && outgoing.bytes < HIGH_WATER_BYTES / 2;
  }

  readonly #dispatch = (): void => {
    const { link, incoming, outgoing, onClosed } = this.#parts;
    const listener = this.#listener;
    if (listener === undefined) return;
    this.#deliver(listener);
    if (link.error !== undefined || (incoming.hasEnded && incoming.messages.length === 0)) {
      this.#isClosed = outgoing.hasEnded = true;
      incoming.messages = [];
      incoming.bytes = 0;
      onClosed();
      listener.onClose(link.error);
    } else if (this.#hasDrained()) {
      outgoing.isFull = false;
      listener.onDrain?.();
    }
    this.#isDue = false;
    link.wake();
  };

  #deliver(listener: StreamListener<In>): void {
    const { link, incoming, codec } = this.#parts;
    while (!this.#isHeld && link.error === undefined) {
      const bytes = incoming.messages.shift();
      if (bytes === undefined) return;
      incoming.bytes -= bytes.length;
      let message: In;
      try {
        message = codec.decode(bytes);
      } catch (cause) {
        link.break(new RheaError("INVALID_ARGUMENT", `malformed message of ${bytes.length} bytes`, { cause }));
        return;
      }
      listener.onMessage(message);
    }
  }
}

/** Both ends of a stream. */
export interface LocalStream<ReqInit, Req, ResInit, Res> {
  readonly caller: RpcStream<Res, ReqInit>;
  readonly server: RpcStream<Req, ResInit>;
  /** Ends both at once, as a lost connection does. */
  readonly abort: (error: Error) => void;
}

/** `onClosed` is called when the caller's end has closed. */
export function openLocalStream<ReqInit, Req, ResInit, Res>(
  scheduler: Scheduler,
  codecs: { readonly caller: Codec<Res, ReqInit>; readonly server: Codec<Req, ResInit> },
  onClosed: () => void,
): LocalStream<ReqInit, Req, ResInit, Res> {
  const queue = (): Queue => ({ messages: [], bytes: 0, hasEnded: false, isFull: false });
  const [link, up, down] = [new Link(), queue(), queue()];
  const both = { scheduler, link };
  return {
    caller: new StreamEnd({ ...both, incoming: down, outgoing: up, codec: codecs.caller, onClosed }),
    server: new StreamEnd({ ...both, incoming: up, outgoing: down, codec: codecs.server, onClosed: () => undefined }),
    abort: (error) => link.break(error),
  };
}
