/** Other stores as a store asks them what they hold. Tests only. */
import { RheaError, type Net, type RpcChannel, type StreamListener } from "@rhea/common";
import { PeerRole } from "@rhea/proto";
import { descriptorToProto, type RegionDescriptor } from "../format/descriptor.js";

/** What all of them have in common. */
export interface Others {
  readonly clusterId?: number;
  /** What they hold back. */
  readonly unsureRegions?: readonly number[];
}

/**
 * A network of stores at `store-<id>:1`, each with the regions that it says to hold; those without a response are
 * silent.
 */
export function storesThatHold(
  answers: ReadonlyMap<number, readonly RegionDescriptor[]>,
  { clusterId = 1, unsureRegions = [] }: Others = {},
): Net {
  const connect = (address: string): RpcChannel => {
    const storeId = Number(/\d+/.exec(address)?.[0]);
    const unary = async (): Promise<unknown> => {
      const held = answers.get(storeId);
      if (held === undefined) throw new RheaError("UNAVAILABLE", `${address} is silent`);
      return {
        routes: held.map((region) => ({ region: descriptorToProto(region), leader: null })),
        stores: [],
        clusterId,
        unsureRegions,
      };
    };
    const stream = () => {
      let listener: StreamListener<{ readonly hello: { readonly storeId: number } }> | undefined;
      return {
        listen: (given: typeof listener) => (listener = given),
        send: () => void Promise.resolve().then(() => listener?.onMessage({ hello: { storeId } })),
        close: () => undefined,
      };
    };
    return { address, unary, stream, close: () => undefined } as unknown as RpcChannel;
  };
  return { connect } as Net;
}

/** Voters whose ids end with their store's: 52 is on store 2. */
export const voters = (...peerIds: number[]) =>
  peerIds.map((peerId) => ({ peerId, storeId: peerId % 10, role: PeerRole.VOTER }));
