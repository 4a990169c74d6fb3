/**
 * Faults during a consistent cut (a cluster-wide snapshot): they hit one store between the call that pauses its writes
 * (Hold) and Release. Random faults seldom find those few milliseconds.
 */
import { RheaError, sleep, type Net, type RpcChannel } from "@rhea/common";
import { BackupMethods } from "@rhea/proto";
import type { ProcessEnvironment } from "../world/process-environment.js";
import { randomLeader } from "../world/sim-cluster.js";
import type { SimStore } from "../world/sim-store.js";
import type { SmallCluster } from "../world/small-cluster.js";

/**
 * `lateHold`: the hold arrives after the agent has given up on it, just before the release. `lateRelease`: the hold
 * expires first. `deposed`: the store answers the hold and stalls, and the others elect new leaders before the release
 * is sent. `slowApply`: the store's leaders commit entries that only their followers apply. In each case the store's
 * state may not be that of the cut's instant, and the agent must not archive it as such.
 */
export const CUT_FAULTS = ["lateHold", "lateRelease", "deposed", "slowApply"] as const;
/** Longer than an election, and than a hold that the agent has not had to lengthen. */
const DELAY_MS = 800;

export class CutFaults {
  readonly #cluster: SmallCluster;
  readonly #planned = new Map<string, { kind: (typeof CUT_FAULTS)[number]; store: SimStore }>();

  constructor(cluster: SmallCluster) {
    this.#cluster = cluster;
  }

  /**
   * Hits the next cut of any agent, at a random leader's store. `slowApply` begins at once instead, and may miss every
   * cut.
   */
  plan(kind: (typeof CUT_FAULTS)[number]): void {
    const store = randomLeader(this.#cluster)?.store;
    if (store?.running === undefined) return;
    if (kind === "slowApply") this.#delayApply(store);
    else this.#planned.set(store.running.address, { kind, store });
  }

  /** The network of an agent. */
  wrap(env: ProcessEnvironment): Net {
    return { ...env.net, connect: (address) => this.#wrapChannel(env, env.net.connect(address)) };
  }

  #wrapChannel({ scheduler }: ProcessEnvironment, channel: RpcChannel): RpcChannel {
    const { address } = channel;
    let beforeRelease: Promise<unknown> | undefined;
    const unary: RpcChannel["unary"] = async (method, request, options) => {
      const send = () => channel.unary(method, request, options);
      if (method.path === BackupMethods.Release.path) await beforeRelease;
      const fault = this.#planned.get(address);
      if (fault === undefined || method.path !== BackupMethods.Hold.path) return send();
      this.#planned.delete(address);
      this.#cluster.count(fault.kind);
      const delay = sleep(scheduler, DELAY_MS);
      if (fault.kind === "lateHold") {
        beforeRelease = Promise.allSettled([delay.then(send)]);
        throw new RheaError("DEADLINE_EXCEEDED", "the hold is delayed");
      }
      beforeRelease = delay;
      const response = await send();
      if (fault.kind === "deposed") {
        this.#isolate(fault.store);
        await delay;
      }
      return response;
    };
    return { address, unary, stream: (method) => channel.stream(method), close: () => channel.close() };
  }

  /** `writers` is the process name of the clients in `writers.ts`, which are cut off from the store too. */
  #isolate(store: SimStore): void {
    const { partitions, stores, queue } = this.#cluster;
    store.pause(DELAY_MS);
    queue.plan(DELAY_MS + 50, partitions.isolate(store.node, [...stores().map(({ node }) => node), "writers"]));
  }

  /** Stops a store from applying entries for a while, as backpressure from its storage engine would. */
  #delayApply({ engine }: SimStore): void {
    const [region] = engine?.internals() ?? [];
    if (region === undefined) return;
    const { overlay, env } = region.context;
    const whenWritable = overlay.whenWritable.bind(overlay);
    let delay: Promise<unknown> | undefined = sleep(env.scheduler, DELAY_MS).then(() => (delay = undefined));
    overlay.whenWritable = (apply) =>
      delay === undefined ? whenWritable(apply) : delay.then(() => whenWritable(apply));
    this.#cluster.count("slowApply");
  }
}
