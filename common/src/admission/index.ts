/**
 * Admission control for one store: a weighted fair queue for its thread, a tree of memory budgets, and a load shedder.
 * The native and etcd APIs share them. Raft does not pass through here: it runs between the queue's time slices. See
 * docs/internals/admission.md.
 */
export { AdmissionController } from "./controller.js";
export type { MemoryBudget, TenantBudgets } from "./memory-budget.js";
export { Queue } from "./queue.js";
export type { QueueName, Tenant } from "./tenant.js";
export { WriteWindow } from "./write-window.js";
