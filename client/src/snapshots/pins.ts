/** Uses, renews and releases pins: the engine snapshots that stores hold for the parts of a cut. */
import { RheaError } from "@rhea/common";
import { LIMITS, ReadKind, SNAPSHOT_LIMITS, SnapshotStep, type SnapshotReadInit } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { areStamped, areUnchanged, ignoreTransient, sendTo, type Part } from "./parts.js";
import { ReadCall } from "./read-call.js";

/** The first renewal protects a pin from eviction. Short reads end before it. */
export const FIRST_RENEW_MS = SNAPSHOT_LIMITS.evictAfterMs / 4;
const RELEASE_TIMEOUT_MS = 1_000;
/** A store whose connection broke may still hold the pin. */
const RECONNECT = { attempts: 3, pauseMs: 200 } as const;

/** The parts whose store has failed a read, and which are therefore read from their leaders first. */
const unreachable = new WeakSet<Part>();

/** Failures are ignored, because an unreleased pin expires with its lease. */
export const releasePins = (ctx: CallContext, parts: readonly Part[]): Promise<void> =>
  sendToStores(ctx, parts, SnapshotStep.SNAPSHOT_RELEASE, RELEASE_TIMEOUT_MS);

/** Failures are ignored, because the next renewal tries again. */
export const renewPins = (ctx: CallContext, parts: readonly Part[], timeoutMs: number): Promise<void> =>
  sendToStores(ctx, parts, SnapshotStep.SNAPSHOT_RENEW, timeoutMs);

async function sendToStores(
  ctx: CallContext,
  parts: readonly Part[],
  step: SnapshotStep,
  timeoutMs: number,
): Promise<void> {
  const batches: { readonly part: Part; readonly pinIds: number[] }[] = [];
  for (const part of parts.filter(({ stamp }) => stamp.pinId !== 0).sort((a, b) => a.stamp.storeId - b.stamp.storeId)) {
    const [{ storeId, pinId }, last] = [part.stamp, batches.at(-1)];
    if (last?.part.stamp.storeId === storeId && last.pinIds.length < LIMITS.readKeys) last.pinIds.push(pinId);
    else batches.push({ part, pinIds: [pinId] });
  }
  await ReadCall.run(ctx, "snapshot", { timeoutMs }, (call) =>
    Promise.allSettled(
      batches.map(({ part, pinIds }) =>
        sendTo(call, part, { kind: ReadKind.READ_SNAPSHOT, snapshot: { step, pinIds } }),
      ),
    ),
  );
}

interface Readers<T> {
  /** Sends the read to the part's store, with this step. */
  pinned(snapshot: SnapshotReadInit): Promise<T>;
  /** Reads the same keys as they are now. */
  current(): Promise<readonly [result: T, parts: readonly (Part | undefined)[]]>;
}

/**
 * Reads from a part's pin. If the pin is lost, reads the current state instead, provided that it has not changed.
 * Throws SNAPSHOT_EXPIRED.
 */
export async function readPinned<T>(call: ReadCall, part: Part, readers: Readers<T>): Promise<T> {
  const { stamp } = part;
  let cause: RheaError | undefined;
  for (let attempt = 1; ; attempt++) {
    if (attempt > 1 || !unreachable.has(part)) {
      unreachable.delete(part);
      try {
        return await readers.pinned({ step: SnapshotStep.SNAPSHOT_READ_PINNED, pinIds: [stamp.pinId] });
      } catch (thrown) {
        cause = RheaError.from(thrown);
        if (!isExpired(cause)) ignoreTransient(cause);
        unreachable.add(part);
      }
    }
    const [result, parts] = await readers.current();
    const sincePin = (one: Part): Part => ({ ...one, stamp: { ...stamp, storeId: one.stamp.storeId } });
    if (areStamped(parts) && (await areUnchanged(call, parts.map(sincePin)))) return result;
    const why = `store ${stamp.storeId} has lost its part of the snapshot, or is down, and that region has changed since`;
    if (attempt === RECONNECT.attempts || isExpired(cause))
      throw new RheaError("SNAPSHOT_EXPIRED", `${call.name}: ${why}: take a new snapshot`, { cause });
    await call.pause(RECONNECT.pauseMs, why);
  }
}

const isExpired = (error: unknown): boolean => error instanceof RheaError && error.code === "SNAPSHOT_EXPIRED";

/** Runs a read on pins and releases them. Undefined if one was lost, so that the read has to start over. */
export async function withPins<T>(
  call: ReadCall,
  parts: readonly Part[],
  read: () => Promise<T>,
): Promise<T | undefined> {
  const { ctx } = call;
  const renewal = ctx.scheduler.setTimer(FIRST_RENEW_MS, () => void renewPins(ctx, parts, ctx.options.timeoutMs));
  try {
    return await read();
  } catch (error) {
    if (isExpired(error)) return undefined;
    throw error;
  } finally {
    renewal.cancel();
    void releasePins(ctx, parts);
  }
}
