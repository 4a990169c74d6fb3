/** The client's injected dependencies, and the connect timeout that its connections share. */
import type { Clock, Net, RheaError, Rng, Scheduler } from "@rhea/common";

export interface ClientEnvironment {
  readonly net: Net;
  readonly clock: Clock;
  /** Under `connect`, its timers keep the process alive, so a long timer must be cancelled when its work ends. */
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  /** Default: no cache. */
  readonly storeCache?: StoreCache | undefined;
  /** Receives background failures for which the program has set no callback. `connect` emits a process warning. */
  readonly warn?: ((error: RheaError) => void) | undefined;
  /** Calls `release` after the garbage collector has freed `target`. Default: never, as in the simulator. */
  readonly onCollected?: ((target: object, release: () => unknown) => void) | undefined;
  /** Whether the stores may know the caller as a user, whom grants limit. Default false, as without TLS. */
  readonly mayBeUser?: boolean | undefined;
  /** The store in this process, if any. Reads with `readOnlySafe: false` prefer its replicas. */
  readonly localStoreId?: (() => number) | undefined;
}

/** Persists the store addresses, as opaque text, for a later client with the same options. Neither call may throw. */
export interface StoreCache {
  read(): string | undefined;
  /** Replaces it as a whole. */
  write(text: string): void;
}

/** Time allowed for a new connection's first response. The transport fails sooner if nothing listens. */
export const OPENING_MS = 8_000;
