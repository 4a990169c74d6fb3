/** The calls with which a RheaData's applier sets its policy, and a restore or a promotion brings policies back. */
import { EMPTY_BYTES, RheaError, fromLatin1, isInRange, subtractRanges, toLatin1 } from "@rhea/common";
import {
  CommandKind,
  LostInterval,
  KeyPolicy,
  PolicyPart,
  PolicyParts,
  ReadKind,
  asksForNothing,
  inventoryKey,
  toBytes,
} from "@rhea/proto";
import type { KeyPolicyInit, PolicyCalls } from "@rhea/proto";
import { commandResult, readResult, type CallContext } from "../calls/call-context.js";
import { fanOut, type FanOutWork } from "../calls/fan-out.js";
import { writeList } from "../calls/list-write.js";
import { encodeRange, type Range } from "../keys.js";
import type { CallOptions } from "../options.js";

const rangeOf = ({ key, endKey }: PolicyPart): Range => ({ start: toLatin1(key), end: toLatin1(endKey) });
const boundsOf = ([part]: readonly Range[]) => ({
  key: fromLatin1(part?.start ?? ""),
  endKey: fromLatin1(part?.end ?? ""),
});

/** Runs the work on each region's part of a range. */
async function inRegions(
  ctx: CallContext,
  range: Range,
  work: FanOutWork<Range>,
  options?: CallOptions,
): Promise<void> {
  const [failure] = await fanOut(ctx, [range], { ...work, clip: (_, start, end) => ({ start, end }) }, options);
  if (failure !== undefined) throw failure.error;
}

function commandWork(name: string, kind: CommandKind, value?: Uint8Array): FanOutWork<Range> {
  return {
    name,
    command: (part) => ({ kind, ...boundsOf(part), value }),
    onResponse: (_, result) => void commandResult(result),
  };
}

async function hasPolicy(ctx: CallContext, policy: KeyPolicyInit, options?: CallOptions): Promise<boolean> {
  const { prefix = "", name = "" } = policy;
  const [range, parts] = [encodeRange({ prefix }), new Array<PolicyPart>()];
  const work: FanOutWork<Range> = {
    name: "readPolicy",
    read: (part) => ({ kind: ReadKind.READ_POLICY, ...boundsOf(part), policyId: inventoryKey({ prefix, name }) }),
    onResponse: (_, result) => void parts.push(...PolicyParts.decode(readResult(result).value ?? EMPTY_BYTES).parts),
  };
  await inRegions(ctx, range, work, options);
  if (asksForNothing(policy)) return parts.length === 0;
  const wanted = toBytes(KeyPolicy, policy);
  const isWanted = (part: PolicyPart): boolean => Buffer.compare(toBytes(KeyPolicy, part.policy ?? {}), wanted) === 0;
  return parts.every(isWanted) && subtractRanges(range, parts.map(rangeOf)).length === 0;
}

/** Reads each region's policies between its first and last key at once, unless the caller's grants end between them. */
async function policiesOf(ctx: CallContext, keys: readonly string[], options?: CallOptions): Promise<PolicyPart[]> {
  const parts: PolicyPart[] = [];
  const work: FanOutWork<Range> = {
    name: "readPolicy",
    read: (part) => ({ kind: ReadKind.READ_POLICY, ...boundsOf(part) }),
    onResponse: (_, result) => void parts.push(...PolicyParts.decode(readResult(result).value ?? EMPTY_BYTES).parts),
  };
  const [start, last] = [keys[0], keys.at(-1)];
  if (start === undefined || last === undefined) return [];
  try {
    await inRegions(ctx, { start, end: `${last}\0` }, work, options);
    return parts;
  } catch (error) {
    if (RheaError.from(error).code !== "PERMISSION_DENIED") throw error;
    if (keys.length === 1) return [];
    const halves = [keys.slice(0, keys.length >> 1), keys.slice(keys.length >> 1)];
    return (await Promise.all(halves.map((half) => policiesOf(ctx, half, options)))).flat();
  }
}

export function createPolicyCalls(ctx: CallContext): PolicyCalls {
  return {
    has: (policy, options) => hasPolicy(ctx, policy, options),
    async of(keys, options) {
      const names = keys.map((key) => toLatin1(key));
      const parts = await policiesOf(ctx, names.toSorted(), options);
      const covers = (name: string, { start, end }: Range): boolean => isInRange(name, start, end);
      return names.map((name) => parts.flatMap((part) => (covers(name, rangeOf(part)) ? (part.policy ?? []) : [])));
    },
    async set(policy, options) {
      const work = commandWork("setPolicy", CommandKind.CMD_SET_POLICY, toBytes(KeyPolicy, policy));
      await inRegions(ctx, encodeRange({ prefix: policy.prefix }), work, options);
    },
    async restore(parts, gap, options) {
      const send = (part: PolicyPart, kind: CommandKind, value?: Uint8Array): Promise<void> =>
        inRegions(ctx, rangeOf(part), commandWork("restorePolicy", kind, value), options);
      for (const part of parts) await send(part, CommandKind.CMD_RESTORE_POLICY, toBytes(PolicyPart, part));
      // A standby's rows reach beyond its regions. They are cut only now, so that a repeat still finds them whole.
      for (const part of parts) await send(part, CommandKind.CMD_FINISH_POLICIES, gap && toBytes(LostInterval, gap));
    },
    async restoreHistory(rows, options) {
      const pieces = rows.map(({ key, value, ttlMs }, index) => {
        return { index, start: key, entry: { key: fromLatin1(key), value, ttlMs }, ttlMs: undefined };
      });
      await writeList(ctx, pieces, { name: "restoreHistory", kind: CommandKind.CMD_RESTORE_HISTORY }, options);
    },
  };
}
