/**
 * Plans when leaders propose to expire idle client sessions, which deduplicate retries. Pure. The decision is
 * replicated, so it may use local memory pressure.
 *
 * Early expiry never applies a command twice: it raises the user's watermark, and older retries get an unknown outcome.
 * `issuedBefore` spares the sessions of clients whose clocks are ahead, because their watermark would reject other
 * clients' new commands. Tiers with `ignoresClocks` accept that to free memory.
 */
import { KEY_LIFETIME_MS } from "./idempotency-keys.js";
import type { SessionTable } from "./session-table.js";

interface Tier {
  readonly aboveBytes: number;
  readonly idleMs: number;
  readonly ignoresClocks: boolean;
}

/**
 * Shorter idle timeouts as the store's session tables grow, largest first. The first tier also evicts active sessions.
 */
const UNDER_PRESSURE: readonly Tier[] = [
  { aboveBytes: 128 << 20, idleMs: 0, ignoresClocks: true },
  { aboveBytes: 64 << 20, idleMs: 1_000, ignoresClocks: true },
  { aboveBytes: 32 << 20, idleMs: 20_000, ignoresClocks: false },
];
/** A region waits this multiple of the timeout, so that one entry expires many sessions. */
const DELAY_FACTOR = 1.5;
/** Regions per tick. Each proposal wakes a quiesced raft group. */
const MAX_PER_TICK = 256;

/** The view of a region that expiry planning needs. */
interface Holder {
  readonly isLeader: boolean;
  readonly sessions: Pick<SessionTable, "bytes" | "idleSince">;
  readonly time: { now(): number };
}

/** What one region is to forget: see {@link SessionTable.expire}. */
interface Expiry<R> {
  readonly region: R;
  readonly idleMs: number;
  /** Undefined: expire regardless of the clients' clocks. */
  readonly issuedBefore: number | undefined;
}

/**
 * The expirations due at `wallMs`. `usualMs` is the idle timeout without memory pressure, and for regions with small
 * tables.
 */
export function planExpiry<R extends Holder>(regions: readonly R[], usualMs: number, wallMs: number): Expiry<R>[] {
  const holders = regions.filter(({ sessions }) => sessions.bytes > 0);
  const bytes = holders.reduce((sum, { sessions }) => sum + sessions.bytes, 0);
  const pressure = UNDER_PRESSURE.find(({ aboveBytes }) => bytes > aboveBytes);
  const due = holders.flatMap((region): Expiry<R> | [] => {
    const tier = region.sessions.bytes > bytes / holders.length / 2 ? pressure : undefined;
    const idleMs = Math.min(usualMs, tier?.idleMs ?? Infinity);
    if (!region.isLeader || region.time.now() - region.sessions.idleSince < DELAY_FACTOR * idleMs) return [];
    return {
      region,
      idleMs,
      issuedBefore: tier?.ignoresClocks === true ? undefined : Math.max(1, Math.floor(wallMs - idleMs)),
    };
  });
  return due.sort((a, b) => b.region.sessions.bytes - a.region.sessions.bytes).slice(0, MAX_PER_TICK);
}

/** A store with more than `above` of idempotency keys has its largest tables cut until it has `target`. */
const STORE_KEY_BYTES = { above: 64 << 20, target: 56 << 20 } as const;
/** A region waits this much longer, so that one entry expires many keys. */
const KEYS_DELAY_MS = 60_000;

/** The regions that are due to expire idempotency keys. `maxBytes` is undefined without memory pressure. */
export function planKeyExpiry<R extends Holder>(regions: readonly R[]): { region: R; maxBytes: number | undefined }[] {
  const holders = regions
    .filter(({ sessions }) => sessions.bytes > 0)
    .sort((a, b) => b.sessions.bytes - a.sessions.bytes);
  const limit = commonLimit(holders.map(({ sessions }) => sessions.bytes));
  return holders
    .filter(({ isLeader }) => isLeader)
    .flatMap((region) => {
      const maxBytes = region.sessions.bytes > limit ? limit : undefined;
      const isOld = region.time.now() - region.sessions.idleSince >= KEY_LIFETIME_MS + KEYS_DELAY_MS;
      return maxBytes !== undefined || isOld ? { region, maxBytes } : [];
    })
    .slice(0, MAX_PER_TICK);
}

/** The size to which the largest tables must be cut, or Infinity. `sizes` descend. */
function commonLimit(sizes: readonly number[]): number {
  let rest = sizes.reduce((sum, bytes) => sum + bytes, 0);
  if (rest <= STORE_KEY_BYTES.above) return Infinity;
  for (const [at, bytes] of sizes.entries()) {
    rest -= bytes;
    const limit = Math.floor((STORE_KEY_BYTES.target - rest) / (at + 1));
    if (limit >= (sizes[at + 1] ?? 0)) return limit;
  }
  return Infinity;
}
