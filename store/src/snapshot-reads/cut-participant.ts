/**
 * Locks and stamps the parts of a cut that this store leads, as its coordinator asks.
 *
 * A cut is the state of several regions at one instant, and a stamp names one region's revision in it. The coordinator
 * asks for stamps only after all locks are granted. If every part is unchanged from its grant to its stamp, all were
 * current at the last grant. Locks expire with their lease, so a dead coordinator cannot block writers.
 */
import { EMPTY_BYTES, type Scheduler, type TimerHandle } from "@rhea/common";
import { Read, ReadKind, ReadLockStep, SnapshotRead, SnapshotStep } from "@rhea/proto";
import type { ReadCutPart, ReadLockRequest, ReadLockResponseInit, ReadStampInit } from "@rhea/proto";
import type { Region } from "../region/region.js";
import type { ReplySink } from "../region/reply-sink.js";
import type { Pins } from "../region/snapshot-reads/pins.js";
import type { ReadLock } from "../region/snapshot-reads/read-lock.js";
import { rangeOfRead } from "../region/snapshot-reads/stamped-read.js";
import { isBlocked, readAccess, type Access } from "../region/transactions/conflicts.js";

const BLANK_READ = Read.decode(EMPTY_BYTES);
const BLANK_STEP = SnapshotRead.decode(EMPTY_BYTES);

interface LockedPart {
  readonly part: ReadCutPart;
  readonly region: Region;
  readonly lock: ReadLock;
}

/** The multi-get or scan that names a part's keys. */
export function readOfPart({ key, endKey, keys }: ReadCutPart): Read {
  return { ...BLANK_READ, kind: keys.length > 0 ? ReadKind.READ_MULTI_GET : ReadKind.READ_SCAN, key, endKey, keys };
}

function accessOf(part: ReadCutPart): Access {
  const read = readOfPart(part);
  return part.betweenKeys ? { ...readAccess(read), range: rangeOfRead(read) } : readAccess(read);
}

export class CutParticipant {
  readonly #scheduler: Scheduler;
  readonly #regions: ReadonlyMap<number, Region>;
  readonly #pins: Pins;
  readonly #cuts = new Map<string, { readonly parts: LockedPart[]; readonly lease: TimerHandle }>();

  constructor(scheduler: Scheduler, regions: ReadonlyMap<number, Region>, pins: Pins) {
    this.#scheduler = scheduler;
    this.#regions = regions;
    this.#pins = pins;
  }

  /** Releases the cut's locks if the step fails. */
  async handle(request: ReadLockRequest): Promise<ReadLockResponseInit> {
    const { id, step, keepLocks } = request;
    const isLocking = step === ReadLockStep.READ_LOCK_TRY || step === ReadLockStep.READ_LOCK_WAIT;
    let response: ReadLockResponseInit = {};
    if (isLocking) response = await this.#lock(request);
    else if (step === ReadLockStep.READ_LOCK_STAMP) response = await this.#stamp(request);
    else for (const pinId of request.pinIds) this.#pins.release(pinId, request.user, Infinity);
    if (response.ok !== true || !(isLocking || keepLocks)) this.#release(id);
    return response;
  }

  close(): void {
    for (const id of this.#cuts.keys()) this.#release(id);
  }

  async #lock({ id, step, parts, leaseMs }: ReadLockRequest): Promise<ReadLockResponseInit> {
    const cut = this.#cuts.get(id) ?? { parts: [], lease: this.#scheduler.setTimer(leaseMs, () => this.#release(id)) };
    this.#cuts.set(id, cut);
    const isTry = step === ReadLockStep.READ_LOCK_TRY;
    const grants: Promise<boolean>[] = [];
    let mayExpire = false;
    for (const part of parts) {
      const region = this.#regions.get(part.regionId);
      if (region?.isLeader !== true || region.descriptor.epoch.version !== part.version) return {};
      const lock = region.intentWaits.lock(accessOf(part), isTry);
      cut.parts.push({ part, region, lock });
      grants.push(lock.granted);
      if (!isTry && !((await lock.granted) && this.#cuts.get(id) === cut)) return {};
      mayExpire ||= (region.expiries.earliest ?? Infinity) <= region.time.now() + leaseMs;
    }
    return { ok: (await Promise.all(grants)).every(Boolean), mayExpire };
  }

  async #stamp(request: ReadLockRequest): Promise<ReadLockResponseInit> {
    const parts = this.#cuts.get(request.id)?.parts ?? [];
    const results = await Promise.all(parts.map((part) => this.#stampPart(part, request)));
    const stamps = results.filter((stamp) => stamp !== undefined);
    if (stamps.length > 0 && stamps.length === parts.length) {
      for (const { pinId } of stamps) this.#pins.share(pinId ?? 0, request.user, request.readers);
      return { ok: true, stamps };
    }
    for (const { pinId } of stamps) this.#pins.release(pinId ?? 0, request.user);
    return {};
  }

  /**
   * Undefined unless a linearizable read finds the keys as they were at the grant. Safety rests on that alone. The
   * check must run inside the sink, while the region is still at the revision of the stamp.
   */
  #stampPart({ part, region, lock }: LockedPart, { pin, user }: ReadLockRequest): Promise<ReadStampInit | undefined> {
    const snapshot = { ...BLANK_STEP, step: pin ? SnapshotStep.SNAPSHOT_PIN : SnapshotStep.SNAPSHOT_STAMP };
    const epoch = { ...region.descriptor.epoch, version: part.version };
    return new Promise((resolve) => {
      const fail = (): void => resolve(undefined);
      const onRead: ReplySink["read"] = (_id, { stamps: [stamp] = [] }) => {
        const isUnchanged = lock.revision === region.revision && !isBlocked(region, lock.access);
        if (!isUnchanged) this.#pins.release(stamp?.pinId ?? 0, user);
        resolve(isUnchanged ? stamp : undefined);
      };
      const sink = { read: onRead, error: fail, command: fail };
      region.reads.submit({ id: 0, sink, read: { ...readOfPart(part), snapshot }, epoch, user });
    });
  }

  #release(id: string): void {
    const cut = this.#cuts.get(id);
    this.#cuts.delete(id);
    cut?.lease.cancel();
    for (const { region, lock } of cut?.parts ?? []) region.intentWaits.unlock(lock);
  }
}
