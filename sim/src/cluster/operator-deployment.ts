/**
 * The operators that a Deployment would keep: killed ones are replaced by fresh ones a little later. At every write to
 * the API server, at most one running operator may consider itself the leader.
 */
import type { Invariants } from "./invariants.js";
import { OperatorProcess } from "./operator-process.js";
import type { ClusterSimulation } from "./simulation.js";

export class OperatorDeployment {
  /** The desired number of operators. Lowering it stops none. */
  size = 1;
  /** Includes the killed ones, so that names stay unique and `calls` never falls. */
  readonly #operators: OperatorProcess[] = [];

  /** Maintains the replica count from now on. */
  constructor(sim: ClusterSimulation, invariants: Invariants) {
    const reconcile = (): void => {
      while (this.running.length < this.size)
        this.#operators.push(new OperatorProcess(sim, invariants, `operator-${this.#operators.length + 1}`));
      sim.queue.plan(sim.random.between(500, 3_000), reconcile);
    };
    reconcile();
    sim.server.onChange(() => {
      if (this.running.filter(({ isLeader }) => isLeader).length > 1) sim.violation("two operators lead");
    });
  }

  get running(): OperatorProcess[] {
    return this.#operators.filter(({ isAlive }) => isAlive);
  }

  /** Calls of a kind by all operators so far. */
  calls(kind: string): number {
    return this.#operators.reduce((sum, { client }) => sum + (client.calls.get(kind) ?? 0), 0);
  }
}
