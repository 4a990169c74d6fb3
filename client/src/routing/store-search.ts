/** Looks up a key's route by querying stores, for when PD is unavailable. */
import { RheaError, toLatin1, type Scheduler, type TimerHandle } from "@rhea/common";
import type { RegionRoute } from "@rhea/proto";
import { covers, toRoute } from "./route.js";
import type { RouteResponse } from "./router.js";

/** Stores that are asked at the same time. */
const MAX_CONCURRENT = 32;
/** How long to wait for other stores after a non-leader has returned the key's region. */
const LEADER_WAIT_MS = 150;

/**
 * Queries the stores at `addresses`, and those that they list. A follower's routes may be stale, so only the response
 * of the region's leader ends the search early; otherwise the router picks the newest epoch from all responses. Rejects
 * with the last error if no store responds.
 */
export function searchStores(
  key: Buffer,
  addresses: Iterable<string>,
  query: (address: string) => Promise<RouteResponse>,
  scheduler: Scheduler,
): Promise<RouteResponse> {
  return new Promise((resolve, reject) => {
    const unqueried = new Set(addresses);
    const queried = new Set<string>();
    const responses: RouteResponse[] = [];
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
      if (responses.length === 0) reject(lastError);
      else resolve(joined(responses));
    };
    const onResponse = (response: RouteResponse, from: string): void => {
      responses.push(response);
      const route = routeContaining(response, key);
      isFound ||= route !== undefined;
      const leader = response.stores.find(({ storeId }) => storeId === route?.leader?.storeId)?.address ?? "";
      if (leader === from) {
        end();
        return;
      }
      for (const { address } of response.stores) if (address !== "" && !queried.has(address)) unqueried.add(address);
      if (unqueried.has(leader)) send(leader);
    };
    const send = (address: string): void => {
      unqueried.delete(address);
      queried.add(address);
      open++;
      void query(address)
        .then((response) => {
          if (!isOver) onResponse(response, address);
        })
        .catch((error: unknown) => (lastError = RheaError.from(error)))
        .then(() => {
          open--;
          if (!isOver) queryMore();
        });
    };
    const queryMore = (): void => {
      for (const address of unqueried) {
        if (open >= MAX_CONCURRENT) return;
        send(address);
      }
      if (open === 0) end();
      else if (isFound) timer ??= scheduler.setTimer(LEADER_WAIT_MS, end);
    };
    queryMore();
  });
}

function routeContaining({ routes }: RouteResponse, key: Buffer): RegionRoute | undefined {
  return routes.find(({ region }) => region !== null && covers(toRoute(region), toLatin1(key)));
}

/**
 * Merges the responses. The leader's, if any, is last, and must win: the router uses the first leader and the last
 * address that it sees.
 */
function joined(responses: readonly RouteResponse[]): RouteResponse {
  return {
    routes: responses.toReversed().flatMap(({ routes }) => routes),
    stores: responses.flatMap(({ stores }) => stores),
  };
}
