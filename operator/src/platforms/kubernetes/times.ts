import type { Clock } from "@rhea/common";

/** Converts between Kubernetes timestamps and the local monotonic clock, as read once per observation. */
export interface Times {
  /** Monotonic. */
  readonly nowMs: number;
  readonly wallMs: number;
  /** Converts a timestamp, less `earlierMs`, to monotonic time. One in the future, from clock skew, becomes now. */
  since(timestamp: string | undefined, earlierMs?: number): number | undefined;
}

export function readClocks(clock: Clock): Times {
  const nowMs = clock.monotonicMs();
  const wallMs = clock.wallMs();
  return {
    nowMs,
    wallMs,
    since(timestamp, earlierMs = 0) {
      const unixMs = Date.parse(timestamp ?? "") - earlierMs;
      return Number.isNaN(unixMs) ? undefined : nowMs - Math.max(0, wallMs - unixMs);
    },
  };
}

/** Writes Unix time as Kubernetes does, in whole seconds. */
export function formatTime(unixMs: number): string {
  return `${new Date(unixMs).toISOString().slice(0, 19)}Z`;
}
