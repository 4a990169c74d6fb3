/**
 * Relays the native calls of one WebSocket to PD and the stores, as the caller's user. It reads no message: the stores
 * enforce the grants, and take the author from a header that the caller cannot set.
 */
import type { IncomingMessage } from "node:http";
import { RheaError, errorToJson, type RpcChannel, type RpcStream } from "@rhea/common";
import { KvMethods, PdMethods } from "@rhea/proto";
import { FRAME, decodeFrame, encodeFrame } from "@rhea/rpc";
import type { WebSocket } from "ws";
import type { Login } from "../auth/authenticator.js";
import { SMALL_BYTES, type Exchanges } from "../http/exchange.js";
import type { ClusterAddresses } from "./cluster-addresses.js";

const LOGIN_CHECK_MS = 1_000;
/** Clients ping every few seconds. */
const SILENT_MS = 60_000;
const MAX_CALLS = 256;

const same = (bytes: Uint8Array): Uint8Array => bytes;
const OPAQUE = { encodeRequest: same, decodeRequest: same, encodeResponse: same, decodeResponse: same };
const METHODS = new Map(
  [...Object.values(KvMethods), ...Object.values(PdMethods)]
    .filter(({ callers }) => callers.includes("client"))
    .map(({ path }) => [path, { path, kind: "stream" as const, ...OPAQUE }]),
);

interface Dependencies {
  readonly exchanges: Exchanges;
  readonly addresses: ClusterAddresses;
  readonly request: IncomingMessage;
  readonly login: Login;
}

export class Relay {
  readonly #ws: WebSocket;
  readonly #deps: Dependencies;
  readonly #channels = new Map<string, RpcChannel>();
  readonly #calls = new Map<number, RpcStream<Uint8Array, Uint8Array>>();
  /** The calls whose server is behind. The socket is not read while there is one. */
  readonly #full = new Set<number>();
  readonly #stop = new AbortController();
  readonly #timer = setInterval(() => void this.#check(), LOGIN_CHECK_MS);
  #heardAtMs = performance.now();
  /** Of the message that is arriving. */
  #arrivingBytes = 0;
  #countedBytes = 0;
  #isChecking = false;
  #mayRefresh = true;

  constructor(ws: WebSocket, deps: Dependencies) {
    this.#ws = ws;
    this.#deps = deps;
    deps.exchanges.waiting.add(this.#stop);
    this.#stop.signal.addEventListener("abort", () => this.#release());
    deps.request.socket.prependListener("data", ({ length }: Buffer) => {
      this.#heardAtMs = performance.now();
      this.#arrivingBytes += length;
      this.#count();
    });
    ws.on("error", () => this.#stop.abort()).on("close", () => this.#stop.abort());
    ws.on("message", (data: Buffer) => {
      this.#arrivingBytes = 0;
      try {
        if (!this.#stop.signal.aborted) this.#take(decodeFrame(data));
      } catch {
        this.#stop.abort(); // a malformed frame
      }
      this.#count();
    });
  }

  #take({ kind, id, payload }: ReturnType<typeof decodeFrame>): void {
    // A call may have ended while its frames were under way.
    const call = this.#calls.get(id);
    if (kind === FRAME.open && call === undefined) this.#open(id, payload.toString("latin1", 0, 512));
    else if (kind === FRAME.end) call?.close();
    else if (kind === FRAME.cancel) call?.close(new RheaError("CANCELLED", "cancelled by the caller"));
    else if (kind !== FRAME.message) this.#stop.abort();
    else if (call?.send(payload) === false && call.queuedBytes > 0) this.#setFull(id, true);
  }

  #open(id: number, target: string): void {
    const { addresses, login } = this.#deps;
    const [path = "", named = ""] = target.split(" ");
    const kind = path.startsWith("/rhea.Pd/") ? "pd" : "stores";
    const [method, address] = [METHODS.get(path), addresses.resolve(kind, named)];
    if (method === undefined) {
      this.#end(id, new RheaError("PERMISSION_DENIED", `${path} is for administrators, and the gateway serves users`));
    } else if (address === undefined) {
      if (this.#mayRefresh) void addresses.refresh(login);
      this.#mayRefresh = false;
      this.#end(id, new RheaError("UNAVAILABLE", `${path}: the gateway knows no such server of its cluster: ${named}`));
    } else if (this.#calls.size >= MAX_CALLS) {
      this.#end(id, new RheaError("SERVER_BUSY", `a connection to the gateway carries ${MAX_CALLS} calls at once`));
    } else {
      const call = this.#channels.getOrInsertComputed(address, () => login.net.connect(address)).stream(method);
      this.#calls.set(id, call);
      call.listen({
        onMessage: (bytes) => this.#send(encodeFrame(FRAME.message, id, bytes)),
        onDrain: () => this.#setFull(id, false),
        onClose: (error) => {
          if (error !== undefined) addresses.onFailure(kind, address);
          this.#end(id, error);
        },
      });
    }
  }

  #end(id: number, error: Error | undefined): void {
    this.#calls.delete(id);
    this.#setFull(id, false);
    this.#send(encodeFrame(FRAME.end, id, error && errorToJson(RheaError.from(error))));
  }

  #setFull(id: number, isFull: boolean): void {
    if (isFull) {
      this.#full.add(id);
      this.#ws.pause();
    } else if (this.#full.delete(id) && this.#full.size === 0) this.#ws.resume();
  }

  #send(frame: Buffer): void {
    if (this.#stop.signal.aborted) return;
    this.#ws.send(frame, frame.length > SMALL_BYTES ? () => this.#count() : undefined);
    this.#count();
  }

  /** Charges what is buffered to the user, and ends a connection that grows while the buffers are full. */
  #count(): void {
    if (this.#stop.signal.aborted) return;
    const { exchanges, login } = this.#deps;
    let bytes = this.#arrivingBytes + this.#ws.bufferedAmount;
    for (const { queuedBytes } of this.#calls.values()) bytes += queuedBytes;
    if (bytes > Math.max(this.#countedBytes, SMALL_BYTES) && !exchanges.hasCapacity(login.user)) {
      this.#stop.abort();
      return;
    }
    exchanges.count(login.user, bytes - this.#countedBytes);
    this.#countedBytes = bytes;
  }

  /**
   * A refused caller is only disconnected. It may have a new token by now, and otherwise learns why when it returns.
   */
  async #check(): Promise<void> {
    const { exchanges, request, login } = this.#deps;
    this.#mayRefresh = true;
    this.#count();
    if (performance.now() - this.#heardAtMs > SILENT_MS) this.#stop.abort();
    if (this.#isChecking) return;
    this.#isChecking = true;
    const again = await exchanges.authenticator.authenticate(request).catch(() => undefined);
    this.#isChecking = false;
    if (again?.kv !== login.kv) this.#stop.abort();
  }

  #release(): void {
    const { exchanges, login } = this.#deps;
    clearInterval(this.#timer);
    exchanges.waiting.delete(this.#stop);
    exchanges.count(login.user, -this.#countedBytes);
    this.#ws.terminate();
    for (const call of this.#calls.values()) call.close(new RheaError("CANCELLED", "the caller has gone"));
    for (const channel of this.#channels.values()) channel.close();
  }
}
