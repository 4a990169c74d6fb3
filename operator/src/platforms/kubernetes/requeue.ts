/** Requeue intervals. The placement driver (PD) has no watch, so it is polled. */
export const BUSY_MS = 1_000;
export const RESYNC_MS = 10_000;

/** The result of a phase that ends the reconcile early, without a status. */
export interface Requeue {
  readonly requeueAfterMs: number;
}
