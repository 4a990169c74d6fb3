/** When leaders have their regions forget idle clients. Pure. The choice goes through the log, so it may depend on what only this process knows. */
import type { SessionTable } from "./session-table.js";

/** The fuller the tables of a process are together, the sooner sessions go. Fullest first. */
const UNDER_PRESSURE = [
  { aboveBytes: 96 << 20, idleMs: 1_000 },
  { aboveBytes: 32 << 20, idleMs: 20_000 },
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

/** The regions that are to forget the clients which have been idle for `idleMs`. `usualMs`: that time while there is room. */
export function planExpiry<R extends Holder>(regions: readonly R[], usualMs: number): { idleMs: number; due: R[] } {
  const bytes = regions.reduce((sum, { sessions }) => sum + sessions.bytes, 0);
  const idleMs = Math.min(usualMs, UNDER_PRESSURE.find(({ aboveBytes }) => bytes > aboveBytes)?.idleMs ?? Infinity);
  const due = regions.filter(
    (region) =>
      region.sessions.bytes > 0 &&
      region.isLeader &&
      region.time.now() - region.sessions.idleSince >= PATIENCE * idleMs,
  );
  return { idleMs, due: due.sort((a, b) => b.sessions.bytes - a.sessions.bytes).slice(0, AT_ONCE) };
}
