/** An environment whose time a test moves by hand; disk and network are absent unless given. Tests only. */
import { RheaError, silentLogger, type Disk, type Net } from "@rhea/common";
import { createRandom, VirtualTime } from "@rhea/testkit";
import type { StoreEnvironment } from "../engine/api.js";

export interface VirtualEnv extends StoreEnvironment {
  readonly time: VirtualTime;
}

const absent = (what: string) => (): never => {
  throw new RheaError("INTERNAL", `this test has no ${what}`);
};

export function createVirtualEnv(
  disk = new Proxy({}, { get: () => absent("disk") }) as Disk,
  net: Net = { connect: absent("network"), createServer: absent("network") },
): VirtualEnv {
  const time = new VirtualTime();
  return { time, clock: time.clock, scheduler: time.scheduler, rng: createRandom(1), disk, net, logger: silentLogger };
}
