/**
 * Loads the rows that a request is about to read on other threads, so that a cache miss does not block the store. Each
 * function returns undefined if there is nothing to wait for, and none affects any result. The promises must never
 * reject, because some callers do not handle that.
 */
import { prefixedLatin1 } from "@rhea/common";
import type { Command, Read } from "@rhea/proto";
import { ruleOf } from "./commands/table.js";
import { readRuleOf } from "./read-rules.js";
import type { RegionView, StoreView } from "./view.js";

export function prefetchForRead({ overlay }: StoreView, read: Read): Promise<void> | undefined {
  const rule = readRuleOf(read);
  if (rule?.keys === "key") return overlay.prefetch([prefixedLatin1(rule.rows, read.key)], "normal");
  if (rule?.keys !== "keys") return undefined;
  return overlay.prefetch(read.keys.map((key) => prefixedLatin1(rule.rows, key)).sort(), "normal");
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
