/** What PD, the stores and a restore say of a run that may not write (docs/internals/counters.md, Restore epochs). */
import { RheaError } from "@rhea/common";

export function supersededRestoreError(epoch: number): RheaError {
  const why = "another restore of these keys has run since it started, it was aborted, or PD was rebuilt";
  return new RheaError("OPERATION_REFUSED", `this restore (epoch ${epoch}) is superseded: ${why}`);
}

/** Retryable, because a store cannot tell a superseded run from one of which it has yet to hear. */
export function unknownRestoreError(storeId: number, epoch: number): RheaError {
  return new RheaError("SERVER_BUSY", `store ${storeId} knows of no running restore with epoch ${epoch}`);
}
