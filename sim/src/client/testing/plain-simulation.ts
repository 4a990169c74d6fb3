import { createClient, type RheaClient } from "@rhea/client";
import type { Procedure } from "@rhea/store";
import { createRandom, createSimDisk, TestNet, VirtualTime } from "@rhea/testkit";
import { FaultProxy, PD } from "./fault-proxy.js";
import { addressOf, Stores } from "./stores.js";

/** A simulation of three real stores without faults, for any number of clients. `splitKeys`: the split keys. */
export async function openClientSimulation(
  splitKeys: readonly string[],
  procedures: readonly Procedure[],
): Promise<{ readonly time: VirtualTime; readonly connect: () => RheaClient }> {
  const time = new VirtualTime();
  const network = new TestNet(time, 0);
  const stores = new Stores(time, network, 3);
  // The default disk copies a whole file at each write, which is slow after one large value.
  stores.makeDisk = () => createSimDisk(time, createRandom(1));
  stores.proceduresOf = () => procedures;
  await new FaultProxy(time, network, stores).start(PD, ...stores.ids);
  await stores.start(splitKeys);
  let clients = 0;
  const connect = (): RheaClient => {
    const { clock, scheduler } = time;
    const own = { net: network.of(`client-${++clients}`), rng: createRandom(100 + clients) };
    return createClient({ pd: [addressOf(PD)] }, { clock, scheduler, ...own });
  };
  return { time, connect };
}
