/**
 * The random workload's lock commands. A failed call stays open (outcome unknown) in the history, which the lock model
 * treats as having no effect.
 */
import type { Grant, LockOp, LockResult } from "../models/lock.js";
import type { MixClient, Owner } from "./client.js";
import type { RandomArgs } from "./commands.js";

const LEASE_MS = 400;
/** How often a long hold checks that it still has the lock: per lease, and in total. */
const POLLS = { inLease: 4, inAll: 6 } as const;

export interface LockContext {
  readonly client: MixClient;
  readonly sleep: (ms: number) => Promise<void>;
  /** Records that an operation begins. Gives the function that records its response. */
  readonly begin: (op: LockOp) => (result: LockResult) => void;
}

function grantOf(owner: Owner | undefined): Grant | null {
  return owner === undefined ? null : { holder: owner.context.toString(), token: owner.fencingToken };
}

/** Takes a lock, holds it and releases it. Some holds outlast the lease, which then ends or is renewed. */
async function lock({ key, fresh, chance }: RandomArgs, { client, sleep, begin }: LockContext): Promise<boolean> {
  const [acquirer, holder] = [client.lock(key, { leaseMs: LEASE_MS, watchdog: chance(0.6) }), fresh()];
  const complete = begin({ kind: "lock", key, holder });
  const isGranted = await acquirer.tryLock({ context: holder, timeoutMs: chance(0.8) ? 0 : LEASE_MS });
  const token = acquirer.fencingToken;
  complete(isGranted ? token : grantOf(acquirer.owner));
  if (!isGranted) return false;
  const isLong = chance(0.15);
  for (let polls = isLong ? POLLS.inAll : 1; polls > 0; polls--) {
    await sleep(isLong ? LEASE_MS / POLLS.inLease : 5);
    // No await may separate this check from `keep`, which claims that the lease holds at this instant.
    if (!acquirer.isHeld) return true;
    begin({ kind: "keep", key, token })(null);
  }
  const done = begin({ kind: "unlock", key, token });
  await acquirer.unlock();
  done(null);
  return true;
}

async function readOwner({ key }: RandomArgs, { client, begin }: LockContext): Promise<boolean> {
  const complete = begin({ kind: "owner", key });
  complete(grantOf(await client.lock(key, { leaseMs: LEASE_MS, watchdog: false }).readOwner()));
  return false;
}

/** By the name of the client's call. Each says whether it has written. */
export const LOCK_COMMANDS = { lock, readOwner };
