/**
 * An environment whose time a test moves by hand. Its disk is in memory; it has no network unless one is given. Tests
 * only.
 */
import { RheaError, silentLogger } from "@rhea/common";
import { createRandom, TestDisk, VirtualTime } from "@rhea/testkit";
import type { StoreEnvironment } from "../base/api.js";

export interface VirtualEnv extends StoreEnvironment {
  readonly time: VirtualTime;
}

function absent(): never {
  throw new RheaError("INTERNAL", "this test has no network");
}

export function createVirtualEnv(given: Partial<StoreEnvironment> = {}): VirtualEnv {
  const time = new VirtualTime();
  const { clock, scheduler } = time;
  const net = { connect: absent, createServer: absent };
  const logger = { ...silentLogger }; // its own, for a test to listen in
  return { time, clock, scheduler, rng: createRandom(1), disk: new TestDisk(), net, logger, ...given };
}
