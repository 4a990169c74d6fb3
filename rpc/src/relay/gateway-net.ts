/** Implements the client's half of `Net` through a gateway. All channels share one WebSocket. */
import { RheaError, type Net, type RpcChannel, type RpcMethod } from "@rhea/common";
import type { GatewayOptions, RpcStream, StreamListener } from "@rhea/common";
import { FRAME, encodeFrame } from "./frames.js";
import { GatewayConnection } from "./gateway-connection.js";
import { gatewayAddress } from "./gateway-address.js";

/** Above this many queued bytes, `send` returns false. */
const HIGH_WATER_BYTES = 4 << 20;

type Codec<In, Out> = Pick<RpcMethod<Out, unknown, never, In>, "encodeRequest" | "decodeResponse">;

class RelayedStream<In, Out> implements RpcStream<In, Out> {
  readonly remote: string;
  queuedBytes = 0;
  readonly #connection: GatewayConnection;
  readonly #codec: Codec<In, Out>;
  readonly #id: number;
  readonly #onEnded: () => void;
  /** Messages that came before the listener. */
  readonly #waiting: In[] = [];
  #listener: StreamListener<In> | undefined;
  #isOpen = true;
  #isFull = false;
  #end: { readonly error: Error | undefined } | undefined;

  constructor(connection: GatewayConnection, codec: Codec<In, Out>, remote: string, onEnded: () => void) {
    this.remote = remote;
    this.#connection = connection;
    this.#codec = codec;
    this.#onEnded = onEnded;
    this.#id = connection.add({ onMessage: (bytes) => this.#onMessage(bytes), onEnd: (error) => this.#finish(error) });
  }

  open(path: string, address: string): void {
    this.#connection.send(encodeFrame(FRAME.open, this.#id, `${path} ${address}`));
  }

  listen(listener: StreamListener<In>): void {
    queueMicrotask(() => {
      for (const message of this.#waiting.splice(0)) listener.onMessage(message);
      this.#listener = listener;
      if (this.#end !== undefined) listener.onClose(this.#end.error);
    });
  }

  send(message: Out): boolean {
    if (!this.#isOpen) return false;
    const frame = encodeFrame(FRAME.message, this.#id, this.#codec.encodeRequest(message));
    this.queuedBytes += frame.length;
    this.#connection.send(frame, () => {
      this.queuedBytes -= frame.length;
      if (!this.#isFull || !this.#isOpen || this.queuedBytes >= HIGH_WATER_BYTES / 2) return;
      this.#isFull = false;
      this.#listener?.onDrain?.();
    });
    this.#isFull ||= this.queuedBytes > HIGH_WATER_BYTES;
    return !this.#isFull;
  }

  close(error?: Error): void {
    if (this.#end !== undefined || (error === undefined && !this.#isOpen)) return;
    this.#isOpen = false;
    this.#connection.send(encodeFrame(error === undefined ? FRAME.end : FRAME.cancel, this.#id));
    if (error !== undefined) this.#finish(error);
  }

  #onMessage(bytes: Buffer): void {
    let message: In;
    try {
      message = this.#codec.decodeResponse(bytes);
    } catch (cause) {
      this.close(new RheaError("INVALID_ARGUMENT", `${this.remote}: malformed answer`, { cause }));
      return;
    }
    if (this.#listener === undefined) this.#waiting.push(message);
    else this.#listener.onMessage(message);
  }

  #finish(error: Error | undefined): void {
    this.#isOpen = false;
    this.#end = { error };
    this.#connection.forget(this.#id);
    this.#onEnded();
    this.#listener?.onClose(error);
  }
}

function callUnary<In, Out>(
  stream: RpcStream<In, Out>,
  request: Out,
  what: string,
  { timeoutMs, signal }: { timeoutMs: number; signal?: AbortSignal },
): Promise<In> {
  return new Promise((resolve, reject) => {
    const cancel = (): void => stream.close(new RheaError("CANCELLED", `${what}: cancelled by the caller`));
    const late = (): void => stream.close(new RheaError("DEADLINE_EXCEEDED", `${what}: no answer in ${timeoutMs} ms`));
    const timer = setTimeout(late, timeoutMs);
    stream.listen({
      onMessage: resolve,
      onClose(error) {
        clearTimeout(timer);
        signal?.removeEventListener("abort", cancel);
        reject(error ?? new RheaError("UNAVAILABLE", `${what}: no answer`));
      },
    });
    signal?.addEventListener("abort", cancel);
    if (signal?.aborted === true) cancel();
    stream.send(request);
    stream.close();
  });
}

/**
 * The gateway's own address stands for any PD member or store, so a client needs no other to begin with. Throws
 * INVALID_ARGUMENT.
 */
export function gatewayNet(options: GatewayOptions): Net {
  const own = gatewayAddress(options);
  const channels = new Set<RpcChannel>();
  let connection: GatewayConnection | undefined;
  const closed = () => new RheaError("UNAVAILABLE", `the channel to the gateway ${options.url} was closed`);
  const connect = (address: string): RpcChannel => {
    const streams = new Set<Pick<RpcStream<never, never>, "close">>();
    const channel: RpcChannel = {
      address,
      stream<ReqInit, Req, ResInit, Res>(method: RpcMethod<ReqInit, Req, ResInit, Res>) {
        if (!channels.has(channel)) throw closed();
        if (connection?.hasEnded !== false) connection = new GatewayConnection(options);
        const stream = new RelayedStream<Res, ReqInit>(connection, method, address, () => streams.delete(stream));
        streams.add(stream);
        stream.open(method.path, address === own ? "" : address);
        return stream;
      },
      unary: async (method, request, limits) =>
        callUnary(channel.stream(method), request, `${method.path} at ${address}`, limits),
      traffic: () => connection?.traffic() ?? { received: 0, sent: 0 },
      close() {
        channels.delete(channel);
        for (const stream of streams) stream.close(closed());
        if (channels.size === 0) connection?.end(closed());
      },
    };
    channels.add(channel);
    return channel;
  };
  return {
    isPlainText: options.url.startsWith("http:"),
    connect,
    createServer() {
      throw new RheaError("INVALID_ARGUMENT", "a connection through a gateway serves no calls");
    },
  };
}
