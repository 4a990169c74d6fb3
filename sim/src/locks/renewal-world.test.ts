/** `RENEWAL_SEEDS=1-1000` runs other simulations. */
import { itHolds } from "../env-node/testing/worlds.js";
import { runRenewalSimulation } from "./renewal-simulation.js";

const SOMETIMES = ["renewed", "refused", "abandoned", "split"];

describe("renewal worlds", () => {
  itHolds("keep a renewed key for as long as promised, with its version and without events @long", {
    run: runRenewalSimulation,
    seeds: process.env["RENEWAL_SEEDS"] ?? "1-8",
    sample: "1-2",
    sometimes: SOMETIMES,
  });
});
