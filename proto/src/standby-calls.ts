/** What a client offers the backup agent besides its public calls (docs/internals/standby.md). */
import type { Fence, FenceInit, LockCommand, Mirror } from "../gen/rhea.js";

/** The property under which a client has them. */
export const STANDBY_CALLS = Symbol("standby calls");

/** A row by its engine key. `expiresAtMs` counts from now. */
export type StoredRow =
  | { readonly kind: "put"; readonly key: string; readonly value: Buffer; readonly expiresAtMs: number }
  | { readonly kind: "delete"; readonly key: string };

export interface HeldLock extends Pick<LockCommand, "acquirer" | "claim" | "context" | "leaseMs"> {
  readonly key: string;
}

interface KeyRange {
  readonly start: string;
  readonly end: string;
}

interface CallOptions {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** For administrators. Keys are Latin-1. */
export interface StandbyCalls {
  /** Needs no call once the client has reached its cluster. */
  clusterId(options: CallOptions): Promise<number>;
  /** Takes those of the locks that are free, for their former holders. Each gets a new fencing token. */
  takeLocks(locks: readonly HeldLock[]): Promise<void>;
  /** Closes PD's restore gate. Resolves to a Unix time above that of every timestamp which PD has issued. */
  closeGate(generation: number, options: CallOptions & { readonly force?: boolean }): Promise<number>;
  /** Rejects with OPERATION_REFUSED if the gate was closed at a later generation. */
  openGate(generation: number, options: CallOptions & { readonly isDrill?: boolean }): Promise<void>;
  /** Lets stores serve that have started closed. With `hasStandby`, they start closed again.  */
  confirmPrimary(hasStandby: boolean, options: CallOptions): Promise<void>;
  /** The fences of the regions in a range, in any order. */
  fences(range: KeyRange, options: CallOptions): Promise<Fence[]>;
  /** After a failure, some regions may have the fence. Rejects with OPERATION_REFUSED for an outdated generation. */
  setFences(range: KeyRange, fence: FenceInit, options: CallOptions): Promise<void>;
  /** Pages through the rows of one kind, in key order. */
  rows(rowKind: string, range: KeyRange, options: CallOptions): AsyncGenerator<StoredRow[]>;
  /** Like `rows`, but asks all regions at once, and holds the whole result in memory. */
  allRows(
    rowKind: string,
    range: KeyRange,
    options: CallOptions & { readonly expiredOnly?: boolean },
  ): Promise<StoredRow[]>;
  /** Writes sorted rows of one kind, and has PD make the regions of the keyspaces among them. */
  mirror(rows: readonly StoredRow[], header: Omit<Mirror, "block">, options: CallOptions): Promise<void>;
}

export function standbyCallsOf(client: object): StandbyCalls {
  if (!(STANDBY_CALLS in client)) throw new Error("a standby needs a client from createClient");
  return client[STANDBY_CALLS] as StandbyCalls;
}
