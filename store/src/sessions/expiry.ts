/** When leaders have their regions forget idle clients. Pure. The choice goes through the log, so it may depend on what only this process knows. */
import type { SessionTable } from "./session-table.js";

/** The fuller the tables of a process are together, the sooner sessions go. Fullest first; in the end those in use go too. */
const UNDER_PRESSURE = [
  { aboveBytes: 128 << 20, idleMs: 0, ignoresClocks: true },
  { aboveBytes: 64 << 20, idleMs: 1_000, ignoresClocks: true },
  { aboveBytes: 32 << 20, idleMs: 20_000, ignoresClocks: false },
] as const;
/** A region waits so many times as long, so that many go with one entry. */
const PATIENCE = 1.5;
/** Regions in one round: each is woken for it. */
const AT_ONCE = 256;

/** What counts of a region. */
interface Holder {
  readonly isLeader: boolean;
  readonly sessions: Pick<SessionTable, "bytes" | "idleSince">;
  readonly time: { now(): number };
}

/** What one region is to forget: see {@link SessionTable.expire}. */
interface Expiry<R> {
  readonly region: R;
  readonly idleMs: number;
  /** Undefined: whatever their clocks said. */
  readonly issuedBefore: number | undefined;
}

/** What is due at `wallMs`. `usualMs`: for how long a client may be idle while there is room, and in regions that take little of it. */
export function planExpiry<R extends Holder>(regions: readonly R[], usualMs: number, wallMs: number): Expiry<R>[] {
  const holders = regions.filter(({ sessions }) => sessions.bytes > 0);
  const bytes = holders.reduce((sum, { sessions }) => sum + sessions.bytes, 0);
  const pressure = UNDER_PRESSURE.find(({ aboveBytes }) => bytes > aboveBytes);
  const due = holders.flatMap((region): Expiry<R> | [] => {
    const hurry = region.sessions.bytes > bytes / holders.length / 2 ? pressure : undefined;
    const idleMs = Math.min(usualMs, hurry?.idleMs ?? Infinity);
    if (!region.isLeader || region.time.now() - region.sessions.idleSince < PATIENCE * idleMs) return [];
    return {
      region,
      idleMs,
      issuedBefore: hurry?.ignoresClocks === true ? undefined : Math.max(1, Math.floor(wallMs - idleMs)),
    };
  });
  return due.sort((a, b) => b.region.sessions.bytes - a.region.sessions.bytes).slice(0, AT_ONCE);
}
