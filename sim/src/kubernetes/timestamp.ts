/** The wall clock of the control plane. */

/** Unix ms at virtual time 0, as in the testkit's processes. */
const EPOCH_MS = 1_700_000_000_000;

/** Writes a virtual time as Kubernetes does: in whole seconds. */
export function timestampOf(virtualMs: number): string {
  return new Date(EPOCH_MS + virtualMs).toISOString().replace(/\.\d+Z$/, "Z");
}
