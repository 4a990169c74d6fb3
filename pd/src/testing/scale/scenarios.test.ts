import { runScenario, SCENARIOS } from "./scenarios.js";

describe("a virtual cluster whose PD leader fails midway @long", () => {
  for (const name of Object.keys(SCENARIOS)) {
    it(`is safe, settles in time with few moves and converges when ${name}`, async function () {
      this.timeout(120_000);
      // In a smaller one, moving the hot peers upsets the balance of sizes, and the few moves that a failover wastes
      // weigh too much.
      const size = name.includes("hot") ? { stores: 20, regions: 3000 } : { stores: 10, regions: 600 };
      await runScenario(name, { ...size, seed: 1 });
    });
  }
});
