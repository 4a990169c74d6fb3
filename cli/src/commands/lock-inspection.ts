/** Commands on other processes' locks: locks, watch-lock, break-lock. */
import { RheaError, durationText, keyText } from "@rhea/common";
import type { HeldLock, LockOwner } from "@rhea/client";
import { warn } from "../diagnostics.js";
import { jsonBytes, renderRecord, write } from "../output.js";
import { optionalNumber, print, type CommandContext } from "./context.js";
import { rangeOf, type RangeOptions } from "./data.js";

const HEADERS = ["NAME", "TOKEN", "REMAINING", "CONTEXT"];

function rowOf({ key, fencingToken, remainingMs, context }: HeldLock): (string | number)[] {
  return [keyText(key), fencingToken, durationText(remainingMs), keyText(context)];
}

function recordOf({ key, fencingToken, remainingMs, context }: Pick<HeldLock, "key"> & Partial<LockOwner>): object {
  const holder = context && { fencingToken, remainingMs, ...jsonBytes("context", context, false) };
  return { ...jsonBytes("key", key, false), ...holder };
}

export async function listLocks(context: CommandContext, flags: RangeOptions): Promise<void> {
  const range = rangeOf(flags);
  const locks = await Array.fromAsync((await context.client()).locks(range));
  await print(context, locks.map(recordOf), HEADERS, locks.map(rowOf));
}

/** Prints a line for each state: `free`, or `held` with the token and the context. */
export async function watchLock(
  context: CommandContext,
  name: string,
  flags: { readonly limit?: string },
): Promise<void> {
  const { cli, output } = context;
  let left = optionalNumber(flags.limit, "--limit") ?? Infinity;
  const owners = (await context.client()).watchLock(name, {
    onStale: ({ message, code }) => warn(context, message, { code }),
    onRecovered: () => warn(context, "the watch has reconnected"),
  });
  for await (const owner of owners) {
    const line = owner === undefined ? "free" : `held\t${owner.fencingToken}\t${keyText(owner.context)}`;
    const record = recordOf({ key: Buffer.from(name), ...owner });
    await write(cli.stdout, `${output === "table" ? line : renderRecord(output, record)}\n`);
    if (--left === 0) return;
  }
}

/** Prints who held the lock. Throws NOT_FOUND, CONDITION_FAILED. */
export async function breakLock(
  context: CommandContext,
  name: string,
  flags: { readonly ifToken?: string },
): Promise<void> {
  const fencingToken = optionalNumber(flags.ifToken, "--if-token");
  const owner = await (await context.client()).breakLock(name, fencingToken === undefined ? {} : { fencingToken });
  if (owner === undefined) throw new RheaError("NOT_FOUND", `lock ${JSON.stringify(name)} is not held`);
  const lock = { key: Buffer.from(name), ...owner };
  await print(context, recordOf(lock), HEADERS, [rowOf(lock)]);
}
