/** Three real stores and any number of clients, on a network with a delay, for measuring rates in virtual time. */
import { createClient, type RheaClient } from "@rhea/client";
import type { Procedure } from "@rhea/store";
import { createRandom, TestNet, VirtualTime, createSimDisk } from "@rhea/testkit";
import { FaultProxy, PD } from "./fault-proxy.js";
import { addressOf, engineAddressOf, Stores } from "./stores.js";

export interface TimedSimulation {
  readonly time: VirtualTime;
  readonly network: TestNet;
  readonly stores: Stores;
  readonly connect: () => RheaClient;
}

/** `delayMs`: one way, so a put takes four times as long. `prepare` runs before the stores start. */
export async function makeTimedSimulation(
  splitKeys: readonly string[],
  delayMs = 1,
  prepare?: (stores: Stores, time: VirtualTime) => void,
): Promise<TimedSimulation> {
  const time = new VirtualTime();
  const network = new TestNet(time, delayMs);
  const stores = new Stores(time, network, 3);
  prepare?.(stores, time);
  await new FaultProxy(time, network, stores).start(PD);
  await stores.start(splitKeys);
  const direct = new Map(stores.ids.map((id) => [addressOf(id), engineAddressOf(id)]));
  let clients = 0;
  const connect = (): RheaClient => {
    const own = network.of(`client-${++clients}`);
    const net = { ...own, connect: (address: string) => own.connect(direct.get(address) ?? address) };
    const { clock, scheduler } = time;
    return createClient({ pd: [addressOf(PD)] }, { net, clock, scheduler, rng: createRandom(100 + clients) });
  };
  return { time, network, stores, connect };
}

/** The same without a delay, and with stored procedures. */
export function openClientSimulation(
  splitKeys: readonly string[],
  procedures: readonly Procedure[],
): Promise<TimedSimulation> {
  return makeTimedSimulation(splitKeys, 0, (stores, time) => {
    // The default disk copies a whole file at each write, which is slow after one large value.
    stores.makeDisk = () => createSimDisk(time, createRandom(1));
    stores.proceduresOf = () => procedures;
  });
}
