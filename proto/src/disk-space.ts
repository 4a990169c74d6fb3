/**
 * Whether a store's statistics say that one of its volumes has less free space than `disk.reserveBytes`. The string is
 * a wire value, from `BUSY_REASONS` in store/src/peers/summaries.ts.
 */
export function isLowOnSpace(stats: { readonly busyReasons?: readonly string[] } | null | undefined): boolean {
  return stats?.busyReasons?.includes("disk_space") === true;
}
