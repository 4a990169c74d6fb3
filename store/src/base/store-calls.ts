/** Calls to other stores for merges and transactions, over one channel per store. A timeout or error yields undefined. */
import type { RpcChannel } from "@rhea/common";
import type { StoreEngineOptions } from "./api.js";

export const CALL_TIMEOUT = { timeoutMs: 1_000 } as const;

export class StoreCalls {
  readonly #options: Pick<StoreEngineOptions, "env" | "resolveStore">;
  readonly #channels = new Map<number, RpcChannel>();

  constructor(options: Pick<StoreEngineOptions, "env" | "resolveStore">) {
    this.#options = options;
  }

  async tryCall<T>(storeId: number, call: (channel: RpcChannel) => Promise<T>): Promise<T | undefined> {
    const address = this.#options.resolveStore(storeId);
    if (address === undefined) return undefined;
    try {
      return await call(this.#channelTo(storeId, address));
    } catch {
      return undefined;
    }
  }

  close(): void {
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  /** A channel outlives a failed call: it reconnects by itself, and closing it would fail all other calls in flight. */
  #channelTo(storeId: number, address: string): RpcChannel {
    const known = this.#channels.get(storeId);
    if (known?.address === address) return known;
    known?.close();
    const channel = this.#options.env.net.connect(address);
    this.#channels.set(storeId, channel);
    return channel;
  }
}
