/**
 * Takes a cut, the state of several regions at one instant, for a client whose keys change too often to read them
 * without locks. A store runs it from the first lock to the last release, so a slow or dead client delays no writer.
 */
import { toLatin1, type RpcServer } from "@rhea/common";
import { ReadCut, ReadLockStep, TransactionMethods, toBytes } from "@rhea/proto";
import type { ReadCutPart, ReadLockRequest, ReadLockResponseInit, ReadStampInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { requireCluster } from "../base/protocol.js";
import { StoreCalls } from "../base/store-calls.js";
import type { CutParticipant } from "./cut-participant.js";

const { READ_LOCK_TRY, READ_LOCK_WAIT, READ_LOCK_STAMP, READ_LOCK_RELEASE } = ReadLockStep;
/**
 * Locks last at most this long, which bounds the writers' delay if a store fails during the cut. Where commits are
 * slow, the first lock can end before the last is granted, so a retry gets more time to lock in key order.
 */
const LEASE_MS = { base: 1_000, baseOfRetry: 4_000, perRegion: 10 } as const;

type Send = (storeId: number, fields: Partial<ReadLockRequest>) => Promise<ReadLockResponseInit>;

/** The requests that one cut answers. */
interface Readers {
  readonly user: number;
  /** Lets no further request join, and returns how many there are. */
  close(): number;
}

export class CutCoordinator {
  /** Since the start. */
  readonly counts = { completed: 0, failed: 0 };
  readonly #options: StoreEngineOptions;
  readonly #participant: CutParticipant;
  readonly #calls: StoreCalls;
  /** The cuts that are still locking. Their instant is yet to come, so a request for the same parts can join them. */
  readonly #joinable = new Map<string, { readonly stamps: Promise<ReadStampInit[]>; readers: number }>();
  #started = 0;
  #isClosed = false;

  constructor(options: StoreEngineOptions, participant: CutParticipant) {
    this.#options = options;
    this.#participant = participant;
    this.#calls = new StoreCalls(options);
  }

  addService(server: RpcServer): void {
    server.unary(TransactionMethods.ReadLock, async (request) => {
      requireCluster(request.clusterId, this.#options);
      return this.#participant.handle(request);
    });
  }

  /**
   * Returns a stamp for each part, or none if a leader or range has changed. The caller must have checked that the
   * parts are disjoint, in key order and within the user's grants.
   */
  take(cut: ReadCut, user: number): Promise<ReadStampInit[]> {
    const id = `${user} ${toLatin1(toBytes(ReadCut, cut))}`;
    const close = (): number => {
      if (this.#joinable.get(id) === running) this.#joinable.delete(id);
      return running.readers;
    };
    const running = this.#joinable.get(id) ?? { stamps: this.#run(cut, { user, close }).finally(close), readers: 0 };
    this.#joinable.set(id, running);
    running.readers++;
    return running.stamps;
  }

  /**
   * Waiting for all locks at once could deadlock with transactions, so if one is not free, they are taken in key
   * order, as transactions take theirs.
   */
  async #run(cut: ReadCut, readers: Readers): Promise<ReadStampInit[]> {
    const stamps = (await this.#attempt(cut, readers, tryAll)) ?? (await this.#attempt(cut, readers, lockInOrder));
    this.counts[stamps === undefined ? "failed" : "completed"]++;
    return stamps ?? [];
  }

  close(): void {
    this.#isClosed = true;
    this.#calls.close();
    this.#participant.close();
  }

  async #attempt(cut: ReadCut, readers: Readers, lock: typeof tryAll): Promise<ReadStampInit[] | undefined> {
    const baseMs = cut.isRetry && lock === lockInOrder ? LEASE_MS.baseOfRetry : LEASE_MS.base;
    const send = this.#newSender(cut, readers.user, baseMs + LEASE_MS.perRegion * cut.parts.length);
    const stores = storesOf(cut.parts);
    const locks = await lock(send, cut.parts);
    const isLocked = locks.every(({ ok }) => ok === true);
    // Locks do not stop TTL expiry, so keep them until all parts are pinned. Otherwise the cut could include an expiry
    // on one store but miss an earlier write on another.
    const keepLocks = cut.pin && locks.some(({ mayExpire }) => mayExpire === true);
    const request = { step: READ_LOCK_STAMP, keepLocks, readers: isLocked ? readers.close() : 0 };
    const stampAt = async (storeId: number): Promise<[number, ReadStampInit[]]> => [
      storeId,
      [...((await send(storeId, request)).stamps ?? [])],
    ];
    const byStore = new Map(isLocked ? await Promise.all(stores.map(stampAt)) : []);
    const isComplete = stores.every((id) => byStore.get(id)?.length === partsOn(id, cut.parts).length);
    if (!isComplete || keepLocks)
      for (const storeId of stores) {
        const unused = isComplete ? [] : (byStore.get(storeId) ?? []);
        void send(storeId, { step: READ_LOCK_RELEASE, pinIds: unused.map(({ pinId }) => pinId ?? 0) });
      }
    return isComplete ? cut.parts.flatMap(({ storeId }) => byStore.get(storeId)?.shift() ?? []) : undefined;
  }

  #newSender({ pin }: ReadCut, user: number, leaseMs: number): Send {
    const { clusterId, storeId: ownId, incarnation } = this.#options;
    const id = `${ownId}.${incarnation}.${++this.#started}`;
    return async (storeId, fields) => {
      if (this.#isClosed) return {};
      const request = {
        clusterId,
        id,
        leaseMs,
        pin,
        user,
        step: READ_LOCK_TRY,
        parts: [],
        pinIds: [],
        keepLocks: false,
        readers: 0,
        ...fields,
      };
      if (storeId === ownId) return this.#participant.handle(request);
      const response = await this.#calls.tryCall(storeId, (channel) =>
        channel.unary(TransactionMethods.ReadLock, request, { timeoutMs: leaseMs }),
      );
      return response ?? {};
    };
  }
}

const storesOf = (parts: readonly ReadCutPart[]): number[] => [...new Set(parts.map(({ storeId }) => storeId))];
const partsOn = (id: number, parts: readonly ReadCutPart[]): ReadCutPart[] =>
  parts.filter(({ storeId }) => storeId === id);

function tryAll(send: Send, parts: readonly ReadCutPart[]): Promise<ReadLockResponseInit[]> {
  return Promise.all(storesOf(parts).map((id) => send(id, { step: READ_LOCK_TRY, parts: partsOn(id, parts) })));
}

/** Neighbours on one store share a request. */
async function lockInOrder(send: Send, parts: readonly ReadCutPart[]): Promise<ReadLockResponseInit[]> {
  const responses: ReadLockResponseInit[] = [];
  let from = 0;
  for (const [at, { storeId }] of parts.entries()) {
    if (parts[at + 1]?.storeId === storeId) continue;
    const response = await send(storeId, { step: READ_LOCK_WAIT, parts: parts.slice(from, at + 1) });
    responses.push(response);
    if (response.ok !== true) break;
    from = at + 1;
  }
  return responses;
}
