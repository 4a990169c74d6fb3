/**
 * As much of an etcd client as tests and benchmarks need, on Node's HTTP/2: it can name a keyspace, and throw answers
 * away unread.
 */
import { connect, type ClientHttp2Session, type ClientHttp2Stream, type IncomingHttpHeaders } from "node:http2";
import { GRPC_PREFIX_BYTES, MessageAssembler, withGrpcPrefix } from "@rhea/common";
import { encodeRequest, pathOf, type Name, type Request } from "@rhea/etcd/testing";
import {
  PutRequest,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
  WatchRequest,
  WatchResponse,
  type RangeRequestInit,
  type TxnRequestInit,
  type WatchCreateRequestInit,
} from "@rhea/proto/etcd";
import { dial } from "./proxy.js";

/** With HTTP/2's own 64 KiB, the client would set the pace of a list. */
const WINDOW_BYTES = 16 << 20;

interface Encoded {
  finish(): Uint8Array;
}

const frame = (message: Encoded): Buffer => withGrpcPrefix(message.finish());

/** Resolves when a call has ended well, rejects with its status otherwise. */
function outcomeOf(stream: ClientHttp2Stream): Promise<void> {
  return new Promise((resolve, reject) => {
    let last: IncomingHttpHeaders = {};
    const note = (headers: IncomingHttpHeaders) => (last = headers);
    stream.on("response", note).on("trailers", note).on("error", reject);
    stream.once("close", () => {
      if (last["grpc-status"] === "0") resolve();
      else reject(new Error(String(last["grpc-message"] ?? "the call ended without a status")));
    });
  });
}

/** All keys that begin with `name/`. */
export function below(name: string): { readonly key: Buffer; readonly rangeEnd: Buffer } {
  return { key: Buffer.from(`${name}/`), rangeEnd: Buffer.from(`${name}0`) };
}

export class Connection {
  readonly #session: ClientHttp2Session;

  constructor(address: string, keyspace?: string) {
    this.#session = connect(`http://${address}`, {
      createConnection: () => dial(address, keyspace),
      settings: { initialWindowSize: WINDOW_BYTES },
      maxSessionMemory: 256,
    });
    this.#session.once("connect", () => this.#session.setLocalWindowSize(WINDOW_BYTES));
    this.#session.on("error", () => undefined); // its calls get it too
  }

  /** False once the server has sent GOAWAY. */
  get isOpen(): boolean {
    return !this.#session.closed && !this.#session.destroyed;
  }

  put(key: string, value: Buffer): Promise<void> {
    return this.#call("KV/Put", PutRequest.encode({ key: Buffer.from(key), value }), () => undefined);
  }

  /** Any call with one request. Its answer is not read. */
  send<N extends Name>(name: N, request: Request<N>): Promise<void> {
    const method = pathOf(name).replace("/etcdserverpb.", "");
    return this.#call(method, { finish: () => encodeRequest(name, request) }, () => undefined);
  }

  /** A linearizable read. */
  async get(key: string): Promise<string | undefined> {
    const [found] = (await this.range({ key: Buffer.from(key) })).kvs;
    return found && Buffer.from(found.value).toString();
  }

  async range(request: RangeRequestInit): Promise<RangeResponse> {
    return RangeResponse.decode(await this.#ask("KV/Range", RangeRequest.encode(request)));
  }

  async txn(request: TxnRequestInit): Promise<TxnResponse> {
    return TxnResponse.decode(await this.#ask("KV/Txn", TxnRequest.encode(request)));
  }

  /** Resolves when `count` watchers are created on one stream. Without `onResponse`, what follows is not decoded. */
  watch(request: WatchCreateRequestInit, count: number, onResponse?: (response: WatchResponse) => void): Promise<void> {
    const stream = this.#open("Watch/Watch");
    stream.write(Buffer.concat(Array<Buffer>(count).fill(frame(WatchRequest.encode({ createRequest: request })))));
    return new Promise((resolve, reject) => {
      let created = 0;
      const messages = new MessageAssembler();
      outcomeOf(stream).then(() => reject(new Error("the watch has ended")), reject);
      stream.on("data", (chunk: Buffer) => {
        if (created === count && onResponse === undefined) return;
        messages.push(chunk);
        for (let message; (message = messages.shift());) {
          const response = WatchResponse.decode(message);
          if (response.canceled) reject(new Error(`a watcher was refused: ${response.cancelReason}`));
          else if (!response.created) onResponse?.(response);
          else if (++created === count) resolve();
        }
      });
    });
  }

  close(): void {
    this.#session.destroy();
  }

  async #ask(method: string, request: Encoded): Promise<Buffer> {
    const chunks: Buffer[] = [];
    await this.#call(method, request, (chunk) => chunks.push(chunk));
    return Buffer.concat(chunks).subarray(GRPC_PREFIX_BYTES);
  }

  #call(method: string, request: Encoded, onData: (chunk: Buffer) => void): Promise<void> {
    return outcomeOf(this.#open(method).on("data", onData).end(frame(request)));
  }

  #open(method: string): ClientHttp2Stream {
    const grpc = { "content-type": "application/grpc", te: "trailers" };
    return this.#session.request({ ":method": "POST", ":path": `/etcdserverpb.${method}`, ...grpc });
  }
}
