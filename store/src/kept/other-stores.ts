/** Asks other stores which regions they hold. Every answer is taken for what it is: silence and errors are none. */
import { fromLatin1, type RpcChannel } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import type { StoreEnvironment } from "../engine/api.js";
import { descriptorFromProto, type KeyRange, type RegionDescriptor } from "../format/descriptor.js";
import type { Holdings } from "./proof.js";
import { whoAnswers } from "./who-answers.js";

const ANSWER_MS = 2_000;
/** An answer leads to further stores: those of the members that it names. More rounds than that bring nothing new. */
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

/** The other stores of the cluster. */
export class OtherStores {
  readonly #options: OtherStoresOptions;
  readonly #channels = new Map<string, Connection>();
  #asked = 0;
  #askedBefore = 0;
  #open = 0;
  #isClosed = false;

  constructor(options: OtherStoresOptions) {
    this.#options = options;
  }

  /** What `stores`, and the stores that their answers name, hold of a range. `hear`: is told of every region in an answer, also of those that prove nothing. */
  async holdings(
    range: KeyRange,
    stores: readonly number[],
    hear: (region: RegionDescriptor) => void = () => undefined,
  ): Promise<Holdings> {
    const holdings = new Map<number, readonly RegionDescriptor[]>();
    const asked = new Set([this.#options.storeId]);
    let next = new Set(stores);
    for (let round = 0; round < MAX_ROUNDS && next.size > 0 && !this.#isClosed; round++) {
      const answers = await Promise.all(
        [...next].flatMap((storeId) => {
          if (asked.has(storeId)) return [];
          asked.add(storeId);
          return [this.#ask(storeId, range, hear).then((regions) => ({ storeId, regions }))];
        }),
      );
      next = new Set();
      for (const { storeId, regions } of answers) {
        if (regions === undefined) continue;
        holdings.set(storeId, regions);
        for (const { peers } of regions) for (const peer of peers) next.add(peer.storeId);
      }
    }
    return holdings;
  }

  /** Closes connections over which nothing was asked since the call before. */
  rest(): void {
    if (this.#asked === this.#askedBefore && this.#open === 0) this.#disconnect();
    this.#askedBefore = this.#asked;
  }

  /** Asks nobody any more; answers that are under way may still come. */
  close(): void {
    this.#isClosed = true;
    this.#disconnect();
  }

  #disconnect(): void {
    for (const { channel } of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  async #ask(
    storeId: number,
    range: KeyRange,
    hear: (region: RegionDescriptor) => void,
  ): Promise<RegionDescriptor[] | undefined> {
    const { clusterId } = this.#options;
    const address = this.#options.resolveStore(storeId);
    if (address === undefined) return undefined;
    this.#asked++;
    this.#open++;
    try {
      const request = { startKey: fromLatin1(range.start), endKey: fromLatin1(range.end), clusterId };
      const connection = this.#connect(address);
      const answer = await connection.channel.unary(KvMethods.Routes, request, { timeoutMs: ANSWER_MS });
      // Who took over the address of a dead store would else be counted twice.
      if ((await connection.storeId) !== storeId) return undefined;
      // 0: an older store does not say.
      if (answer.clusterId !== 0 && answer.clusterId !== clusterId) return undefined;
      // A list that is cut short does not tell what the store lacks.
      if (answer.more) return undefined;
      const { routes, unsureRegions } = answer;
      const regions = routes.flatMap(({ region }) => (region === null ? [] : [descriptorFromProto(region)]));
      for (const region of regions) hear(region);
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
    let connection = this.#channels.get(address);
    if (connection === undefined) {
      const { env, clusterId } = this.#options;
      const channel = env.net.connect(address);
      const storeId = whoAnswers(channel, clusterId, { scheduler: env.scheduler, timeoutMs: ANSWER_MS });
      storeId.catch(() => undefined); // nobody may be waiting
      this.#channels.set(address, (connection = { channel, storeId }));
    }
    return connection;
  }
}
