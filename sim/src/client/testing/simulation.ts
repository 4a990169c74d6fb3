/** The simulation for client tests: a client, real stores, and a fault-injecting proxy between them. */
import { createClient, type ConnectOptions } from "@rhea/client";
import type { Net, RheaError, RpcChannel } from "@rhea/common";
import { createRandom, TestNet, VirtualTime } from "@rhea/testkit";
import { FaultProxy, PD } from "./fault-proxy.js";
import { addressOf, Stores } from "./stores.js";

/** Wraps the client's connections, so that tests can set their backpressure and count of received bytes. */
class Sockets implements Pick<Net, "connect"> {
  /** All that the client has opened. */
  readonly streams: { readonly address: string; isFull: boolean; drain(): void }[] = [];
  receivedBytes = (): number => 0;
  readonly #net: Net;

  constructor(net: Net) {
    this.#net = net;
  }

  connect(address: string): RpcChannel {
    const channel = this.#net.connect(address);
    const stream: RpcChannel["stream"] = (method) => {
      const real = channel.stream(method);
      const state = { address, isFull: false, drain: (): void => undefined };
      this.streams.push(state);
      return {
        ...real,
        send: (message) => real.send(message) && !state.isFull,
        listen: (listener) => {
          real.listen(listener);
          state.drain = () => {
            state.isFull = false;
            listener.onDrain?.();
          };
        },
      };
    };
    const unary: RpcChannel["unary"] = (...call) => channel.unary(...call);
    const traffic = () => ({ received: this.receivedBytes(), sent: 0 });
    return { address, stream, unary, traffic, close: () => channel.close() };
  }
}

/** `splitKeys`: between the regions, whose ids count from 10. `timers`: those of the client that are set. */
export async function makeSimulation(
  splitKeys: readonly string[] = [],
  options: Partial<ConnectOptions> = {},
  count = 3,
  setting: Partial<Pick<Stores, "limits" | "audit" | "featureLevel" | "proceduresOf">> = {},
) {
  const time = new VirtualTime();
  const network = new TestNet(time, 0);
  const stores = new Stores(time, network, count);
  Object.assign(stores, setting);
  const proxy = new FaultProxy(time, network, stores);
  await proxy.start(PD, ...stores.ids);
  await stores.start(splitKeys);
  const sockets = new Sockets(network.of("client"));
  const net = { ...network.of("client"), connect: (address: string) => sockets.connect(address) };
  const timers = new Set<object>();
  const setTimer = (delayMs: number, run: () => void) => {
    const timer = time.plan(delayMs, () => {
      timers.delete(timer);
      run();
    });
    timers.add(timer);
    const cancel = (): void => {
      timers.delete(timer);
      timer.cancel();
    };
    return { cancel };
  };
  const warnings: RheaError[] = [];
  const warn = (error: RheaError): void => void warnings.push(error);
  const environment = {
    net,
    warn,
    clock: time.clock,
    scheduler: { ...time.scheduler, setTimer },
    rng: createRandom(7),
  };
  const makeClient = () => createClient({ pd: [addressOf(PD)], ...options }, environment);
  return { time, stores, proxy, sockets, timers, warnings, client: makeClient(), makeClient };
}

/** A simulation whose client has written "0" to "a", so it has a session, a route and a stream. */
export async function makeWarmSimulation(...how: Parameters<typeof makeSimulation>) {
  const sim = await makeSimulation(...how);
  await sim.time.finish(sim.client.put("a", "0"));
  return sim;
}
