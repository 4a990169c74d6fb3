/**
 * What a client offers the gateway, so that many watchers can share one reader of changes (docs/internals/watch.md).
 */
import type { KeyRange, RheaError } from "@rhea/common";
import type { ChangeMark, KeyChange } from "../gen/rhea.js";

/** The property under which a client has these calls. */
export const WATCH_RELAY = Symbol("watch relay");

/** Adjacent ranges in key order. The changes of each before its mark have been seen. */
export type RelayPosition = readonly (KeyRange & { readonly from: ChangeMark })[];

interface RelayOptions {
  readonly withPrevious: boolean;
  /** False: a batch is one page of one region. */
  readonly isAtomic: boolean;
  readonly maxBatchBytes: number;
  /** Called between batches when every region has answered that it has nothing more. */
  readonly onProgress: () => void;
  /** Called with the size of all changes that the reader holds, whenever that changes. May throw to fail the reader. */
  readonly onHold: (bytes: number) => void;
  /** As for a watch. */
  readonly onStale: (error: RheaError) => void;
}

export interface RelayBatch {
  /** In the order of delivery. May be empty. */
  readonly changes: readonly KeyChange[];
  readonly end: RelayPosition;
  /** The stores have further changes already. */
  readonly more: boolean;
  /** Moves the reader to `end`. Must be called before the next batch is read. */
  commit(): void;
}

export interface RelayReader {
  /** Changes in place while the reader passes stretches without changes, so copy it to keep it. */
  readonly position: RelayPosition;
  /** Rejects as a watch's loop does, and then the reader is closed. */
  next(): Promise<RelayBatch>;
  close(): void;
}

/** `Options` and `Event` are those of the client's `watch`. */
export interface WatchRelay<Options, Event> {
  /**
   * Checks all that `watch` does, with linearizable reads, but keeps no change and starts no poll. `isCurrent` means
   * that no change lay after the position.
   */
  begin(options: Options): Promise<{ readonly position: RelayPosition; readonly isCurrent: boolean }>;
  read(position: RelayPosition, options: RelayOptions): RelayReader;
  eventOf(change: KeyChange): Event;
  /** Gives the token that `from` takes. */
  encode(position: RelayPosition): string;
}

export function watchRelayOf<Options, Event>(client: object): WatchRelay<Options, Event> {
  if (!(WATCH_RELAY in client)) throw new Error("sharing watches needs a client from createClient");
  return client[WATCH_RELAY] as WatchRelay<Options, Event>;
}
