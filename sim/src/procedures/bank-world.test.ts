/** `BANK_SEEDS=100-199` runs other simulations. */
import { itHolds } from "../env-node/testing/worlds.js";
import { runBankSimulation } from "./bank-simulation.js";

const SOMETIMES = ["PROCEDURE_FAILED", "PROCEDURE_NOT_FOUND", "kill", "split", "transfer", "clientCut"];

describe("bank worlds", () => {
  itHolds("keep their money, and apply each move once on every replica @long", {
    run: runBankSimulation,
    seeds: process.env["BANK_SEEDS"] ?? "1-4",
    sample: "1",
    sometimes: SOMETIMES,
    minCompleted: 30,
  });
});
