/**
 * Queries other stores for the regions that they hold, as evidence before a peer or its data is deleted. A timeout or
 * error is no evidence.
 */
import { fromLatin1, type RpcChannel, type KeyRange } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { descriptorFromProto, type RegionDescriptor } from "../format/descriptor.js";
import type { RegionsByStore } from "./proof.js";
import { identifyStore } from "./identify-store.js";

const RESPONSE_TIMEOUT_MS = 2_000;
/** Each response names further members to query. This limits the rounds. */
const MAX_ROUNDS = 4;

export interface OtherStoresOptions {
  readonly env: StoreEnvironment;
  readonly clusterId: number;
  readonly storeId: number;
  /** `host:port` of a store. */
  readonly resolveStore: (storeId: number) => string | undefined;
}

interface Connection {
  readonly channel: RpcChannel;
  readonly storeId: Promise<number>;
}

/**
 * Unlike `StoreCalls`, this checks which store answers on each connection and drops the connection after a failure,
 * because the responses justify deleting data.
 */
export class OtherStores {
  readonly #options: OtherStoresOptions;
  readonly #channels = new Map<string, Connection>();
  #queryCount = 0;
  #lastQueryCount = 0;
  #open = 0;
  #isClosed = false;

  constructor(options: OtherStoresOptions) {
    this.#options = options;
  }

  /**
   * What `stores`, and the stores that their responses name, hold of a range. `onRegion` is called for every region in
   * a response, including those that prove nothing.
   */
  async queryRegions(
    range: KeyRange,
    stores: readonly number[],
    onRegion: (region: RegionDescriptor) => void = () => undefined,
  ): Promise<RegionsByStore> {
    const queryRegions = new Map<number, readonly RegionDescriptor[]>();
    const queried = new Set([this.#options.storeId]);
    let next = new Set(stores);
    for (let round = 0; round < MAX_ROUNDS && next.size > 0 && !this.#isClosed; round++) {
      const responses = await Promise.all(
        [...next].flatMap((storeId) => {
          if (queried.has(storeId)) return [];
          queried.add(storeId);
          return [this.#query(storeId, range, onRegion).then((regions) => ({ storeId, regions }))];
        }),
      );
      next = new Set();
      for (const { storeId, regions } of responses) {
        if (regions === undefined) continue;
        queryRegions.set(storeId, regions);
        for (const { peers } of regions) for (const peer of peers) next.add(peer.storeId);
      }
    }
    return queryRegions;
  }

  /** Closes connections over which nothing was asked since the call before. */
  closeIdle(): void {
    if (this.#queryCount === this.#lastQueryCount && this.#open === 0) this.#disconnect();
    this.#lastQueryCount = this.#queryCount;
  }

  /** Starts no more queries; those in flight may still complete. */
  close(): void {
    this.#isClosed = true;
    this.#disconnect();
  }

  #disconnect(): void {
    for (const { channel } of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  async #query(
    storeId: number,
    range: KeyRange,
    onRegion: (region: RegionDescriptor) => void,
  ): Promise<RegionDescriptor[] | undefined> {
    const { clusterId } = this.#options;
    const address = this.#options.resolveStore(storeId);
    if (address === undefined) return undefined;
    this.#queryCount++;
    this.#open++;
    try {
      const request = { startKey: fromLatin1(range.start), endKey: fromLatin1(range.end), clusterId };
      const connection = this.#connect(address);
      const response = await connection.channel.unary(KvMethods.Routes, request, { timeoutMs: RESPONSE_TIMEOUT_MS });
      // A store that reuses a dead store's address would otherwise count twice.
      if ((await connection.storeId) !== storeId) return undefined;
      if (response.clusterId !== clusterId) return undefined;
      // A truncated list does not show what the store lacks.
      if (response.more) return undefined;
      const { routes, unsureRegions } = response;
      const regions = routes.flatMap(({ region }) => (region === null ? [] : [descriptorFromProto(region)]));
      for (const region of regions) onRegion(region);
      return regions.filter(({ regionId }) => !unsureRegions.includes(regionId));
    } catch {
      // A fresh connection is tried the next time: the store may be elsewhere by then.
      this.#channels.get(address)?.channel.close();
      this.#channels.delete(address);
      return undefined;
    } finally {
      this.#open--;
    }
  }

  #connect(address: string): Connection {
    return this.#channels.getOrInsertComputed(address, () => {
      const { env, clusterId } = this.#options;
      const channel = env.net.connect(address);
      const storeId = identifyStore(channel, clusterId, { scheduler: env.scheduler, timeoutMs: RESPONSE_TIMEOUT_MS });
      storeId.catch(() => undefined); // nobody may be waiting
      return { channel, storeId };
    });
  }
}
