/**
 * An in-process RPC transport between an embedded store and its client. Callers are not authenticated, since they could
 * read the store's files anyway.
 *
 * It behaves like gRPC towards both sides: messages cross as bytes, and a unary handler runs in a later event-loop
 * iteration than its call. Each open call is registered with its channel and with the server, so closing either fails
 * it with UNAVAILABLE. A unary call that ends before its handler starts never reaches it, but a running handler is not
 * stopped.
 */
import {
  RheaError,
  unknownCall,
  type RpcChannel,
  type RpcContext,
  type RpcMethod,
  type RpcServer,
  type RpcStream,
  type Scheduler,
} from "@rhea/common";
import { openLocalStream } from "./local-stream.js";

/** The same limit as over gRPC. */
const MAX_MESSAGE_BYTES = 16 << 20;
const CONTEXT: RpcContext = { remote: "this process" };

/** A call that has not ended; the function ends it. */
type OpenCall = (error: RheaError) => void;
/**
 * Registers an open call and returns a function that unregisters it. Fails the call if the server or channel is closed.
 */
type RegisterCall = (call: OpenCall) => () => void;

interface StreamService {
  /** The server's own view of the method: it may decode differently from its callers. */
  readonly method: RpcMethod<unknown, unknown, unknown, unknown>;
  readonly serve: (stream: RpcStream<unknown, unknown>) => void;
}

export class LocalServer implements RpcServer {
  readonly #scheduler: Scheduler;
  readonly #unary = new Map<string, (request: Uint8Array) => Promise<Uint8Array>>();
  readonly #streams = new Map<string, StreamService>();
  readonly #calls = new Set<OpenCall>();
  /** Why calls are refused; undefined while it listens. */
  #refusal: RheaError | undefined = new RheaError("UNAVAILABLE", "the store in this process has not started");
  #isClosed = false;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  unary<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    handler: (request: Req, context: RpcContext) => Promise<ResInit>,
  ): void {
    this.#unary.set(method.path, async (bytes) =>
      method.encodeResponse(await handler(method.decodeRequest(bytes), CONTEXT)),
    );
  }

  stream<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    handler: (stream: RpcStream<Req, ResInit>) => void,
  ): void {
    this.#streams.set(method.path, { method, serve: handler });
  }

  async listen(address: string): Promise<string> {
    if (!this.#isClosed) this.#refusal = undefined;
    return address;
  }

  async close(): Promise<void> {
    this.abort("it was closed");
  }

  /** Drops the services and allows another `listen`, for a store that restarts. Channels stay usable. */
  reset(): this {
    this.#unary.clear();
    this.#streams.clear();
    this.#isClosed = false;
    return this;
  }

  /** Ends all calls and refuses new ones, until `reset`. The first reason stays. */
  abort(why: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const refusal = (this.#refusal = new RheaError("UNAVAILABLE", `the store in this process has stopped: ${why}`));
    for (const end of [...this.#calls]) end(refusal);
  }

  /** Opens a channel to this server; `address` is only its name. */
  connect(address: string): RpcChannel {
    const own = new Set<OpenCall>();
    let closed: RheaError | undefined;
    const enter: RegisterCall = (call) => {
      const refusal = closed ?? this.#refusal;
      if (refusal !== undefined) this.#scheduler.nextTurn(() => call(refusal));
      else for (const calls of [own, this.#calls]) calls.add(call);
      return () => {
        for (const calls of [own, this.#calls]) calls.delete(call);
      };
    };
    const isOpen = () => (closed ?? this.#refusal) === undefined;
    return {
      address,
      unary: (method, request, options) => this.#call(method, request, options, enter),
      stream: (method) => this.#open(method, enter, isOpen()),
      close: () => {
        closed ??= new RheaError("UNAVAILABLE", `the channel to ${address} was closed`);
        for (const end of [...own]) end(closed);
      },
    };
  }

  #call<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    request: ReqInit,
    { timeoutMs, signal }: { timeoutMs: number; signal?: AbortSignal },
    enter: RegisterCall,
  ): Promise<Res> {
    return new Promise((resolve, reject) => {
      const { path } = method;
      const bytes = method.encodeRequest(request);
      const release = (): void => {
        leave();
        timer.cancel();
        signal?.removeEventListener("abort", cancel);
      };
      const fail: OpenCall = (error) => {
        release();
        reject(error);
      };
      const cancel = () => fail(new RheaError("CANCELLED", `${path}: cancelled by the caller`));
      const expire = () => fail(new RheaError("DEADLINE_EXCEEDED", `${path}: no answer within ${timeoutMs} ms`));
      const timer = this.#scheduler.setTimer(timeoutMs, expire);
      const leave = enter(fail);
      if (signal?.aborted === true) cancel();
      else signal?.addEventListener("abort", cancel, { once: true });
      this.#scheduler.nextTurn(() => {
        if (!this.#calls.has(fail)) return;
        const responding = this.#unary.get(path)?.(bytes) ?? Promise.reject(unknownCall(path));
        responding
          .then((response) => {
            resolve(method.decodeResponse(response));
            release();
          })
          .catch((thrown: unknown) => fail(RheaError.from(thrown)));
      });
    });
  }

  #open<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    enter: RegisterCall,
    isOpen: boolean,
  ): RpcStream<Res, ReqInit> {
    const service = this.#streams.get(method.path);
    const served: StreamService["method"] = service?.method ?? method;
    const { caller, server, abort } = openLocalStream<ReqInit, unknown, unknown, Res>(
      this.#scheduler,
      {
        caller: {
          encode: (message) => method.encodeRequest(message),
          decode: (bytes) => method.decodeResponse(bytes),
          maxBytes: served.maxRequestBytes ?? MAX_MESSAGE_BYTES,
        },
        server: {
          encode: (message) => served.encodeResponse(message),
          decode: (bytes) => served.decodeRequest(bytes),
          maxBytes: MAX_MESSAGE_BYTES,
        },
      },
      () => leave(),
    );
    const leave = enter(abort);
    if (isOpen && service === undefined) abort(unknownCall(method.path));
    else if (isOpen) service?.serve(server);
    return caller;
  }
}

/** One server whose services are reached both from within the process and through a port. */
export function alsoOnPort(local: RpcServer, port: RpcServer): RpcServer {
  return {
    unary: (method, handler) => {
      local.unary(method, handler);
      port.unary(method, handler);
    },
    stream: (method, handler) => {
      local.stream(method, handler);
      port.stream(method, handler);
    },
    listen: async (address) => local.listen(await port.listen(address)),
    close: async (graceMs) => {
      await Promise.all([local.close(graceMs), port.close(graceMs)]);
    },
  };
}
