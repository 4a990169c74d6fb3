/** The operators that a Deployment would keep: killed ones are replaced by fresh ones a little later. */
import type { Invariants } from "./invariants.js";
import { OperatorProcess } from "./operator-process.js";
import type { World } from "./world.js";

export class OperatorDeployment {
  /** How many are wanted. */
  size = 1;
  readonly #operators: OperatorProcess[] = [];

  /** Keeps the fleet at its size from now on. */
  constructor(world: World, invariants: Invariants) {
    const look = (): void => {
      while (this.running.length < this.size)
        this.#operators.push(new OperatorProcess(world, invariants, `operator-${this.#operators.length + 1}`));
      world.queue.plan(world.random.between(500, 3_000), look);
    };
    look();
    world.server.onChange(() => {
      if (this.running.filter(({ isLeader }) => isLeader).length > 1) world.violation("two operators lead");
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
