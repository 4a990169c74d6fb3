/** A store's registry of tenants (native users and etcd keyspaces), which share its CPU scheduler and memory budget. */
import type { Environment } from "../env.js";
import { Dispatcher } from "./dispatcher.js";
import { LoadShedder } from "./load-shedder.js";
import { createStoreBudget, createTenantBudgets, type MemoryBudget } from "./memory-budget.js";
import { Tenant } from "./tenant.js";

interface Dependencies extends Pick<Environment, "clock" | "scheduler"> {
  /** What the JavaScript heap may grow to. */
  readonly heapLimitBytes: number;
}

export class AdmissionController {
  /** The root of the memory budgets. */
  readonly memory: MemoryBudget;
  /** By kind of tenant, since the start. */
  readonly totals = { user: { rejected: 0 }, keyspace: { rejected: 0 } };
  readonly #dependencies: Dependencies;
  readonly #dispatcher: Dispatcher;
  readonly #overloaded = new Set<LoadShedder>();
  /** Weak, because a client without TLS can name any keyspace. */
  readonly #tenants = new Map<string, WeakRef<Tenant>>();
  readonly #collected = new FinalizationRegistry<{ key: string; memory: MemoryBudget }>(({ key, memory }) => {
    // Release what the tenant still holds: jobs that were queued when their replica closed never released their memory.
    memory.release();
    if (this.#tenants.get(key)?.deref() === undefined) this.#tenants.delete(key);
  });

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
    this.#dispatcher = new Dispatcher(dependencies);
    this.memory = createStoreBudget(dependencies);
  }

  /** The longest queueing delay of any tenant. */
  queueDelayMs(): number {
    return this.tenants().reduce((most, tenant) => Math.max(most, tenant.queueDelayMs()), 0);
  }

  /** For a second, does less work per event-loop iteration. Batches get smaller, and raft rounds faster. */
  shortenIterations(): void {
    this.#dispatcher.shortenIterations();
  }

  tenants(): Tenant[] {
    return [...this.#tenants.values()].flatMap((tenant) => tenant.deref() ?? []);
  }

  /**
   * Returns the same object for as long as anything refers to it. Once it is collected, its weight and counters are
   * lost and its memory is released, so whoever sets a weight or reserves memory must keep the tenant.
   */
  tenant(kind: Tenant["kind"], name: string): Tenant {
    const key = `${kind}/${name}`;
    let tenant = this.#tenants.get(key)?.deref();
    if (tenant === undefined) {
      const { memory, budgets } = createTenantBudgets(this.memory);
      const shedder = new LoadShedder(this.#dependencies.clock, this.totals[kind], this.#overloaded);
      tenant = new Tenant({ kind, name, shedder, memory, budgets }, this.#dependencies.clock, this.#dispatcher);
      this.#tenants.set(key, new WeakRef(tenant));
      this.#collected.register(tenant, { key, memory });
    }
    return tenant;
  }
}
