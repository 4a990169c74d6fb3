/** What people ask of PD while all else goes wrong: splits, moves, leaders elsewhere, drains. */
import type { Admin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { EventQueue, SimRandom } from "@rhea/testkit";
import { drawKey } from "./clients.js";
import type { SimStore } from "./sim-store.js";

/** What these faults may touch. */
export interface AdminFaultsOptions {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly admin: Admin;
  readonly stores: () => readonly SimStore[];
  /** At most so many are made: each costs time. */
  readonly regions: number;
  /** Has all clients call at once, for keys in [start, end). */
  readonly rush: (start: string, end: string) => void;
  readonly count: (name: string) => void;
}

const CALL = { timeoutMs: 1_000 };

/** One region's leader. */
export interface Led {
  readonly store: SimStore;
  readonly regionId: number;
}

/** Returns a region that is led, and by whom; undefined if there is none. */
export function drawLeader(random: SimRandom, stores: readonly SimStore[]): Led | undefined {
  const found = stores.flatMap((store) =>
    (store.engine?.regions() ?? [])
      .filter((region) => region.isLeader)
      .map((region) => ({ store, regionId: region.regionId })),
  );
  return found.length === 0 ? undefined : random.pick(found);
}

/** Makes them, by name. */
export function createAdminFaults({ queue, random, admin, stores, regions, rush, count }: AdminFaultsOptions) {
  /** A refused call is no finding: leaders move, epochs differ, PD is away. */
  const attempt = (name: string, call: Promise<unknown>): void => {
    call.then(
      () => {
        count(name);
      },
      () => {
        count(`${name}Refused`);
      },
    );
  };
  const others = (not: readonly number[]): readonly SimStore[] =>
    stores().filter((store) => store.storeId !== 0 && !not.includes(store.storeId));

  /** `isBusy`: everybody wants what the region gives away. */
  const split = (isBusy: boolean): SimStore | undefined => {
    const at = drawLeader(random, stores());
    const descriptor = at?.store.engine?.region(at.regionId)?.descriptor;
    if (at === undefined || descriptor === undefined) return undefined;
    const { start, end } = descriptor;
    const splitKey = drawKey(random);
    const present = at.store.engine?.regions().length ?? 0;
    if (splitKey <= start || (end !== "" && splitKey >= end) || present >= regions) return undefined;
    if (isBusy) rush(splitKey, end);
    attempt("split", admin.addOperation({ kind: "split", regionId: at.regionId, splitKey }, CALL));
    return at.store;
  };

  return {
    split: (): void => void split(false),
    /** A busy leader gets the answers to its split and its clients' next calls in one turn. */
    busySplit: (): void => {
      const leader = split(true);
      if (leader === undefined) return;
      queue.plan(random.fraction() * 8, () => {
        leader.pause(random.fraction() * 150);
        count("busySplit");
      });
    },
    transfer: (): void => {
      const at = drawLeader(random, stores());
      const region = at?.store.engine?.region(at.regionId);
      if (at === undefined || region === undefined) return;
      const targets = region.descriptor.peers.filter(({ storeId }) => storeId !== at.store.storeId);
      if (targets.length === 0) return;
      const { storeId } = random.pick(targets);
      attempt("transfer", admin.addOperation({ kind: "transfer-leader", regionId: at.regionId, storeId }, CALL));
    },
    move: (): void => {
      const at = drawLeader(random, stores());
      const peers = at?.store.engine?.region(at.regionId)?.descriptor.peers.map(({ storeId }) => storeId) ?? [];
      const targets = others(peers);
      if (at === undefined || peers.length === 0 || targets.length === 0) return;
      const { regionId } = at;
      const [fromStoreId, { storeId }] = [random.pick(peers), random.pick(targets)];
      attempt("move", admin.addOperation({ kind: "replace-peer", regionId, fromStoreId, storeId }, CALL));
    },
    /** Ended before the store is empty, most of the time; else it is let go and replaced. */
    drain: (): void => {
      const store = random.pick(stores());
      if (store.storeId === 0 || stores().some((other) => other.mayEnd)) return;
      store.mayEnd = true;
      const { storeId } = store;
      let isAnswered = false;
      attempt(
        "drain",
        admin.drainStore(storeId, CALL).then(() => (isAnswered = true)),
      );
      const cancel = (): void => {
        store.hasStrayDrain ||= !isAnswered;
        admin.cancelDrain(storeId, CALL).then(
          () => (store.mayEnd = false),
          (error: unknown) => {
            count("drainNotCancelled");
            const { code } = RheaError.from(error);
            if (code === "PD_RECORDS_LOST" || code === "NOT_FOUND") store.mayEnd = false;
            else if (code !== "OPERATION_REFUSED") queue.plan(500, cancel);
            else {
              // It is a tombstone, and hears so at its next start.
              store.kill();
              store.start();
            }
          },
        );
      };
      queue.plan(random.between(300, 3_000), cancel);
    },
  };
}
