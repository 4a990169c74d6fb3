/** Calls to other stores, over one channel per store. */
import { RheaError, type RpcChannel } from "@rhea/common";
import type { StoreEngineOptions } from "./api.js";

export const CALL_TIMEOUT = { timeoutMs: 1_000 } as const;

export class StoreCalls {
  readonly #options: Pick<StoreEngineOptions, "env" | "resolveStore">;
  readonly #channels = new Map<number, RpcChannel>();

  constructor(options: Pick<StoreEngineOptions, "env" | "resolveStore">) {
    this.#options = options;
  }

  /** A timeout or error yields undefined. */
  async tryCall<T>(storeId: number, call: (channel: RpcChannel) => Promise<T>): Promise<T | undefined> {
    try {
      return await call(this.channelTo(storeId));
    } catch {
      return undefined;
    }
  }

  /** Later calls open new channels. `NetworkProbe` relies on that when its targets change. */
  close(): void {
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  /**
   * Throws UNAVAILABLE if the store's address is unknown. A channel outlives a failed call: it reconnects by itself,
   * and closing it would fail all other calls in flight. `StepRouter` compares channels by identity, and reopens its
   * stream when it gets another.
   */
  channelTo(storeId: number): RpcChannel {
    const address = this.#options.resolveStore(storeId);
    if (address === undefined) throw new RheaError("UNAVAILABLE", `the address of store ${storeId} is unknown`);
    const known = this.#channels.get(storeId);
    if (known?.address === address) return known;
    known?.close();
    const channel = this.#options.env.net.connect(address);
    this.#channels.set(storeId, channel);
    return channel;
  }
}
