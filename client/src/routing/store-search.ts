/** One lookup among the stores. */
import { RheaError, type Scheduler, type TimerHandle } from "@rhea/common";
import type { RegionRoute } from "@rhea/proto";
import type { RouteAnswer } from "./router.js";

/** Stores that are asked at the same time. */
const AT_ONCE = 32;
/** So long the other stores are waited for once one has named the key's region without leading it. */
const SECOND_OPINION_MS = 150;

/**
 * Asks the stores at `addresses`, and those that they name. Each knows its own regions, but one that was away, or has an older disk, knows them as
 * they were and cannot tell. So the word of a region's leader ends the search; without it all are asked, and the router takes the newest of what
 * they say. Rejects with the last error if none answers.
 */
export function searchStores(
  key: Buffer,
  addresses: Iterable<string>,
  ask: (address: string) => Promise<RouteAnswer>,
  scheduler: Scheduler,
): Promise<RouteAnswer> {
  return new Promise((resolve, reject) => {
    const unasked = new Set(addresses);
    const asked = new Set<string>();
    const answers: RouteAnswer[] = [];
    let lastError = new RheaError(
      "UNAVAILABLE",
      "no store's address is known: to start without PD, give the option stores or cacheDir",
    );
    let open = 0;
    let isFound = false;
    let isOver = false;
    let timer: TimerHandle | undefined;
    const end = (): void => {
      isOver = true;
      timer?.cancel();
      if (answers.length === 0) reject(lastError);
      else resolve(joined(answers));
    };
    const hear = (answer: RouteAnswer, from: string): void => {
      answers.push(answer);
      const route = holding(answer, key);
      isFound ||= route !== undefined;
      const leader = answer.stores.find(({ storeId }) => storeId === route?.leader?.storeId)?.address ?? "";
      if (leader === from) {
        end();
        return;
      }
      for (const { address } of answer.stores) if (address !== "" && !asked.has(address)) unasked.add(address);
      if (unasked.has(leader)) send(leader);
    };
    const send = (address: string): void => {
      unasked.delete(address);
      asked.add(address);
      open++;
      void ask(address)
        .then((answer) => {
          if (!isOver) hear(answer, address);
        })
        .catch((error: unknown) => (lastError = RheaError.from(error)))
        .then(() => {
          open--;
          if (!isOver) goOn();
        });
    };
    const goOn = (): void => {
      for (const address of unasked) {
        if (open >= AT_ONCE) return;
        send(address);
      }
      if (open === 0) end();
      else if (isFound) timer ??= scheduler.setTimer(SECOND_OPINION_MS, end);
    };
    goOn();
  });
}

function holding({ routes }: RouteAnswer, key: Buffer): RegionRoute | undefined {
  return routes.find(
    ({ region }) =>
      region !== null &&
      Buffer.compare(region.startKey, key) <= 0 &&
      (region.endKey.length === 0 || Buffer.compare(key, region.endKey) < 0),
  );
}

/** All answers as one. The last is the leader's if there is one: it says first who leads, and last where the stores are. */
function joined(answers: readonly RouteAnswer[]): RouteAnswer {
  return {
    routes: answers.toReversed().flatMap(({ routes }) => routes),
    stores: answers.flatMap(({ stores }) => stores),
  };
}
