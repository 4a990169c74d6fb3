/**
 * A network with faults. Nodes are named by the host part of addresses. Messages go through their codecs, so that both
 * ends share nothing. Within a stream messages arrive in order (as in TCP) unless the stream's method is declared
 * unreliable, then they may also be lost, doubled and reordered. A blocked direction holds everything back, also what
 * is on its way already; streams that it holds too long break on both ends, new ones are refused after a while.
 */
import {
  RheaError,
  unknownCall,
  type Net,
  type RpcChannel,
  type RpcContext,
  type RpcMethod,
  type RpcServer,
  type RpcStream,
} from "@rhea/common";
import type { EventQueue } from "./event-queue.js";
import type { ProcessTime } from "./process-time.js";
import type { SimRandom } from "./random.js";
import { Connection, hostOf, NetworkState } from "./sim-stream.js";

const CONNECT_TIMEOUT_MS = 1_000;
const REFUSED = "ECONNREFUSED, connection refused";

export type SimNet = Pick<Network, "faults" | "tap" | "intercept" | "delivered" | "stragglers" | "digest" | Controls>;
type Controls = "processNet" | "block" | "unblock" | "unblockAll" | "reset" | "slowNodes";

/** Makes a network without nodes. `delayMs`: what every message takes; default: drawn for each. */
export function createSimNet(queue: EventQueue, random: SimRandom, delayMs?: number): SimNet {
  return new Network(queue, random, delayMs);
}

class Network extends NetworkState {
  readonly servers = new Map<string, Server>();
  nextPort = 40_000;

  /**
   * The network as seen by a process on `node`. Events go through its event loop if one is given. `kill` resets its
   * connections and closes its servers.
   */
  processNet(node: string, process?: Pick<ProcessTime, "arrive">): { readonly net: Net; kill(): void } {
    let isAlive = true;
    const own: Server[] = [];
    const arrive = (source: object, run: () => void): void => {
      if (!isAlive) return;
      if (process === undefined) run();
      else process.arrive(source, run);
    };
    const endpoint: Endpoint = { network: this, node, arrive };
    const createServer = (): RpcServer => {
      const server = new Server(endpoint);
      own.push(server);
      return server;
    };
    return {
      net: { connect: (address) => new Channel(endpoint, address), createServer },
      kill: () => {
        isAlive = false;
        for (const server of own) server.isOpen = false;
        for (const connection of [...this.connections]) {
          if (connection.client.node === node) connection.deliverStragglers();
          if (connection.client.node === node || connection.server.node === node) connection.reset(node);
        }
      },
    };
  }

  /** Blocks one direction. */
  block(from: string, to: string): void {
    this.blocked.add(`${from}>${to}`);
  }

  unblock(from: string, to: string): void {
    this.blocked.delete(`${from}>${to}`);
    this.#release();
  }

  unblockAll(): void {
    this.blocked.clear();
    this.#release();
  }

  /** Breaks every stream that has an end on each of the nodes; given none, all streams. */
  reset(...nodes: readonly string[]): void {
    for (const connection of [...this.connections]) {
      const ends = [connection.client.node, connection.server.node];
      if (nodes.every((node) => ends.includes(node))) connection.reset(nodes.at(-1) ?? connection.server.node);
    }
  }

  #release(): void {
    for (const item of this.held.splice(0)) {
      if (this.blocked.has(item.link)) this.held.push(item);
      else item.send();
    }
  }
}

/** A process's node, and how events are delivered to it. */
interface Endpoint {
  readonly network: Network;
  readonly node: string;
  readonly arrive: ProcessTime["arrive"];
}

class Server implements RpcServer {
  readonly endpoint: Endpoint;
  readonly calls = new Map<string, (bytes: Uint8Array, context: RpcContext) => Promise<Uint8Array>>();
  readonly streams = new Map<string, (connection: Connection) => void>();
  isOpen = true;

  constructor(endpoint: Endpoint) {
    this.endpoint = endpoint;
  }

  readonly unary: RpcServer["unary"] = (method, handler) => {
    this.calls.set(method.path, async (bytes, context) =>
      Buffer.from(method.encodeResponse(await handler(method.decodeRequest(bytes), context))),
    );
  };

  readonly stream: RpcServer["stream"] = (method, handler) => {
    const encode: typeof method.encodeResponse = (message) => method.encodeResponse(message);
    this.streams.set(method.path, (connection) =>
      handler(
        connection.asStream(connection.server, encode, (bytes) => method.decodeRequest(bytes), this.endpoint.arrive),
      ),
    );
  };

  async listen(address: string): Promise<string> {
    const { network } = this.endpoint;
    const bound = address.endsWith(":0") ? `${hostOf(address)}:${network.nextPort++}` : address;
    if (network.servers.get(bound)?.isOpen) throw new RheaError("UNAVAILABLE", `cannot listen on ${bound}: in use`);
    network.servers.set(bound, this);
    return bound;
  }

  async close(): Promise<void> {
    this.isOpen = false;
  }
}

class Channel implements RpcChannel {
  readonly address: string;
  readonly #endpoint: Endpoint;
  #isClosed = false;

  constructor(endpoint: Endpoint, address: string) {
    this.#endpoint = endpoint;
    this.address = address;
  }

  readonly unary: RpcChannel["unary"] = (method, request, { timeoutMs, signal }) => {
    const { network, node, arrive } = this.#endpoint;
    const bytes = Buffer.from(method.encodeRequest(request));
    const what = `${method.path} at ${this.address}`;
    return new Promise((resolve, reject) => {
      const finish = (act: () => void): void =>
        arrive(act, () => {
          deadline.cancel();
          signal?.removeEventListener("abort", onAbort);
          act();
        });
      const fail = (error: RheaError): void => finish(() => reject(error));
      const deadline = network.queue.plan(timeoutMs, () =>
        fail(new RheaError("DEADLINE_EXCEEDED", `${what}: no answer in ${timeoutMs} ms`)),
      );
      const onAbort = (): void => fail(new RheaError("CANCELLED", `${what}: cancelled`));
      signal?.addEventListener("abort", onAbort);
      if (this.#isBlocked()) {
        network.queue.plan(CONNECT_TIMEOUT_MS, () => fail(this.#unavailable("no route")));
        return;
      }
      const addedMs = network.addedDelay(node, hostOf(this.address));
      network.afterLatency(() => {
        const server = network.servers.get(this.address);
        const handler = server?.calls.get(method.path);
        if (server?.isOpen !== true || handler === undefined) {
          const refusal = server?.isOpen === true ? unknownCall(what) : this.#unavailable(REFUSED);
          network.afterLatency(() => fail(refusal));
          return;
        }
        const respond = (complete: () => void): void => {
          if (server.isOpen && !this.#isBlocked()) network.afterLatency(complete, addedMs);
        };
        server.endpoint.arrive(bytes, () => {
          handler(bytes, { remote: node }).then(
            (response) => respond(() => finish(() => resolve(method.decodeResponse(response)))),
            (error: unknown) => respond(() => fail(RheaError.from(error))),
          );
        });
      }, addedMs);
    });
  };

  stream<ReqInit, Req, ResInit, Res>(method: RpcMethod<ReqInit, Req, ResInit, Res>): RpcStream<Res, ReqInit> {
    const { network, node, arrive } = this.#endpoint;
    const { queue } = network;
    const connection = new Connection(network, node, this.address, method.path);
    const refuse = (why: string) => (): void => {
      connection.forget();
      connection.client.finish(this.#unavailable(why));
    };
    if (this.#isClosed) queue.plan(0, refuse("channel closed"));
    else if (this.#isBlocked()) queue.plan(CONNECT_TIMEOUT_MS, refuse("no route"));
    else {
      connection.server.lastArrivalMs = queue.nowMs + network.delay();
      queue.plan(connection.server.lastArrivalMs - queue.nowMs, () => {
        const server = network.servers.get(this.address);
        const accept = server?.streams.get(method.path);
        if (server?.isOpen !== true || accept === undefined) network.afterLatency(refuse(REFUSED));
        else server.endpoint.arrive(connection.server, () => accept(connection));
      });
    }
    const encode = (message: ReqInit): Uint8Array => method.encodeRequest(message);
    return connection.asStream(connection.client, encode, (bytes) => method.decodeResponse(bytes), arrive);
  }

  close(): void {
    this.#isClosed = true;
  }

  #isBlocked(): boolean {
    const { network, node } = this.#endpoint;
    const target = hostOf(this.address);
    return network.blocked.has(`${node}>${target}`) || network.blocked.has(`${target}>${node}`);
  }

  #unavailable(why: string): RheaError {
    const details = why === REFUSED ? { isConnectionRefused: true } : {};
    return new RheaError("UNAVAILABLE", `${this.address}: ${why}`, { details });
  }
}
