import type { Environment } from "@rhea/common";
import { createProcessTime } from "@rhea/testkit";
import type { SimContext } from "./context.js";

export interface ProcessEnvironment extends Omit<Environment, "disk"> {
  pause(durationMs: number): void;
  kill(): void;
}

/**
 * The process of a client or backup agent. Its wall clock is exact, so that the times of backups and writes can be
 * compared. Creating one draws no random number and schedules no event.
 */
export function processEnvironment(sim: SimContext, node: string): ProcessEnvironment {
  const { queue, random, net, logger, wallOffsetMs = 0 } = sim;
  const time = createProcessTime(queue, random, { rate: 1, wallOffsetMs });
  const network = net.processNet(node, time);
  return {
    clock: time.clock,
    scheduler: time.scheduler,
    rng: random,
    net: network.net,
    logger,
    pause: (durationMs) => time.pause(durationMs),
    kill() {
      time.kill();
      network.kill();
    },
  };
}
