/**
 * Decides which runs of a restore may write (docs/internals/counters.md, Restore epochs). Pure. A run takes an epoch
 * when it starts, and claims its key range before it writes. Where ranges overlap, the higher epoch wins.
 */
import { overlaps, toLatin1, type KeyRange } from "@rhea/common";
import { supersededRestoreError, type RestoreClaim } from "@rhea/proto";

type Claims = readonly RestoreClaim[];

const MAX_CLAIMS = 256;
const ALL_KEYS = { start: new Uint8Array(), end: new Uint8Array() };

const isActive = ({ endedAt }: RestoreClaim): boolean => endedAt === 0;
const rangeOf = ({ start, end }: RestoreClaim): KeyRange => ({ start: toLatin1(start), end: toLatin1(end) });
const lastEpochOf = ({ epoch, endedAt }: RestoreClaim): number => Math.max(epoch, endedAt);

/** The epochs of the runs that may write. */
export const activeEpochs = (claims: Claims): number[] => claims.filter(isActive).map(({ epoch }) => epoch);

/** Whether this run has ended its own claim, so that a repeated request for that must succeed. */
export const hasFinished = (claims: Claims, epoch: number): boolean =>
  claims.some((claim) => claim.epoch === epoch && !isActive(claim));

/** Throws OPERATION_REFUSED unless the run may write. */
export function requireActive(claims: Claims, epoch: number): void {
  if (!activeEpochs(claims).includes(epoch)) throw supersededRestoreError(epoch);
}

/**
 * Adds a claim, and ends those that it overlaps. Repeatable. Throws OPERATION_REFUSED if a run that overlaps it has
 * started or finished since it took its epoch, because its plan is then outdated.
 */
export function withClaim(claims: Claims, wanted: Omit<RestoreClaim, "endedAt">): Claims {
  const { epoch } = wanted;
  if (activeEpochs(claims).includes(epoch)) return claims;
  const claim = { ...wanted, endedAt: 0 };
  const isRival = (other: RestoreClaim): boolean => overlaps(rangeOf(other), rangeOf(claim));
  if (claims.some((other) => isRival(other) && lastEpochOf(other) > epoch)) throw supersededRestoreError(epoch);
  const others = claims.map((other) =>
    isRival(other) && isActive(other) ? { ...other, epoch: 0, endedAt: epoch } : other,
  );
  return [...compacted(others), claim];
}

/** Ends a run's claim. `endedAt` must be above every epoch that was issued. */
export function withoutClaim(claims: Claims, epoch: number, endedAt: number): Claims {
  return claims.map((claim) => (claim.epoch === epoch ? { ...claim, endedAt } : claim));
}

/** Ends every claim, and those of all runs that have yet to make one. `epoch` is that of the finished run, or 0. */
export const withoutAnyClaim = (epoch: number, endedAt: number): Claims => [{ ...ALL_KEYS, epoch, endedAt }];

/** Makes room by replacing the two oldest claims, ended ones first, with an ended one that covers all keys. */
function compacted(claims: Claims): Claims {
  if (claims.length < MAX_CLAIMS) return claims;
  const byAge = claims.toSorted((a, b) => Number(isActive(a)) - Number(isActive(b)) || lastEpochOf(a) - lastEpochOf(b));
  return [...withoutAnyClaim(0, Math.max(...byAge.slice(0, 2).map(lastEpochOf))), ...byAge.slice(2)];
}
