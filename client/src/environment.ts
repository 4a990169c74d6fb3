/** What a client takes from outside, and what all its connections assume of it. */
import type { Clock, Net, Rng, Scheduler } from "@rhea/common";

export interface ClientEnvironment {
  readonly net: Net;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  /** Default: nothing is kept. */
  readonly storeCache?: StoreCache | undefined;
}

/** Keeps a short text that says where the stores are, for a later client of the same options. Neither call may throw. */
export interface StoreCache {
  read(): string | undefined;
  /** Replaces it as a whole. */
  write(text: string): void;
}

/** A new connection may take so long until its first answer; the network itself gives up sooner where nobody is. */
export const OPENING_MS = 8_000;

/** The pause after `before` earlier ones: it doubles from `firstMs` up to `maxMs`, and up to half of it is left out at random. */
export function backoffMs(rng: Rng, before: number, firstMs: number, maxMs: number): number {
  const fullMs = Math.min(firstMs * 2 ** before, maxMs);
  return fullMs / 2 + rng.int(Math.ceil(fullMs / 2) + 1);
}
