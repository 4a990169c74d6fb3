/**
 * Limits the concurrent queries to one store. When it is slow, all keyspaces search for their leaders at once, and
 * their queries would keep it slow.
 */
import { RheaError, deferred, type Deferred } from "@rhea/common";
import { Queue } from "@rhea/common/admission";

const MAX_IN_FLIGHT = 4;

export class QueryQueue {
  readonly #waiting = new Queue<Deferred>();
  #inFlight = 0;

  /**
   * If a query fails, those that wait fail with it, so that none waits through several timeouts of an unreachable
   * store.
   */
  async run<T>(query: () => Promise<T>): Promise<T> {
    if (this.#inFlight < MAX_IN_FLIGHT) this.#inFlight++;
    else {
      const slot = deferred();
      this.#waiting.push(slot);
      await slot.promise;
    }
    try {
      return await query();
    } catch (error) {
      for (const slot of this.#waiting.takeAll()) slot.reject(RheaError.from(error));
      throw error;
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#inFlight--;
      else next.resolve();
    }
  }
}
