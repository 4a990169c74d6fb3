/** Compares and intersects the grants of native users. */
import { USER_LIMITS } from "./users.js";

interface Grant {
  readonly prefix: string;
  readonly access: string;
}

const longer = <T extends Grant>(a: T, b: T): T => (a.prefix.length > b.prefix.length ? a : b);

export const isGrantCovered = ({ prefix, access }: Grant, by: readonly Grant[]): boolean =>
  by.some((other) => prefix.startsWith(other.prefix) && (access === "read" || other.access === "write"));

/** The grants that both give: `before` itself, unless `after` takes something away. */
export function commonGrants<T extends Grant>(before: readonly T[], after: readonly T[]): readonly T[] {
  if (before.every((grant) => isGrantCovered(grant, after))) return before;
  const common = before.flatMap((x) =>
    isGrantCovered(x, after)
      ? [x]
      : after
          .filter((y) => x.prefix.startsWith(y.prefix) || y.prefix.startsWith(x.prefix))
          .map((y) => ({ ...longer(x, y), access: x.access === "write" ? y.access : "read" })),
  );
  const distinct = new Map(common.map((grant) => [`${grant.access} ${grant.prefix}`, grant]));
  return [...distinct.values()].slice(0, USER_LIMITS.grants);
}
