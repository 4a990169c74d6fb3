/**
 * Loads the rows that a request is about to read on other threads, so that a cache miss does not block the store. Each
 * function returns undefined if there is nothing to wait for, and none affects any result. The promises must never
 * reject, because some callers do not handle that.
 */
import { prefixedLatin1 } from "@rhea/common";
import { ReadKind, type Command, type Read } from "@rhea/proto";
import { DATA, LOCKS, SEQUENCES } from "../format/keys.js";
import { ruleOf } from "./commands/table.js";
import type { RegionView, StoreView } from "./view.js";

const POINT_READS: Partial<Record<ReadKind, string>> = {
  [ReadKind.READ_GET]: DATA,
  [ReadKind.READ_CONTAINS_KEY]: DATA,
  [ReadKind.READ_TTL]: DATA,
  [ReadKind.READ_LOCK]: LOCKS,
  [ReadKind.READ_WATCH_LOCK]: LOCKS,
  [ReadKind.READ_LATEST_SEQUENCE]: SEQUENCES,
};

export function prefetchForRead({ overlay }: StoreView, { kind, key, keys }: Read): Promise<void> | undefined {
  const namespace = POINT_READS[kind];
  if (namespace !== undefined) return overlay.prefetch([prefixedLatin1(namespace, key)], "normal");
  if (kind !== ReadKind.READ_MULTI_GET) return undefined;
  return overlay.prefetch(keys.map((one) => prefixedLatin1(DATA, one)).sort(), "normal");
}

/** `otherKeys` are engine keys that applying the commands reads too. */
export function prefetchForApply(
  { context: { overlay }, intents }: RegionView,
  commands: readonly (Command | undefined)[],
  otherKeys: readonly string[] = [],
): Promise<void> | undefined {
  const keys = [...otherKeys];
  for (const command of commands)
    if (command) for (const key of ruleOf(command).readSet(command)) if (!intents.isAbsent(key)) keys.push(key);
  return keys.length === 0 ? undefined : overlay.prefetch(keys.sort(), "high");
}
