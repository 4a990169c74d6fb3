/** Short-lived connections to other stores for one merge operation. A timeout or error yields undefined. */
import type { RpcChannel } from "@rhea/common";
import type { StoreEngineOptions } from "../base/api.js";

export const CALL_TIMEOUT = { timeoutMs: 1_000 } as const;

export class StoreCalls {
  readonly #options: Pick<StoreEngineOptions, "env" | "resolveStore">;
  readonly #channels = new Map<number, RpcChannel>();

  constructor(options: Pick<StoreEngineOptions, "env" | "resolveStore">) {
    this.#options = options;
  }

  async ask<T>(storeId: number, call: (channel: RpcChannel) => Promise<T>): Promise<T | undefined> {
    const address = this.#options.resolveStore(storeId);
    if (address === undefined) return undefined;
    try {
      const channel = this.#channels.get(storeId) ?? this.#options.env.net.connect(address);
      this.#channels.set(storeId, channel);
      return await call(channel);
    } catch {
      // The store may be elsewhere the next time.
      this.#channels.get(storeId)?.close();
      this.#channels.delete(storeId);
      return undefined;
    }
  }

  close(): void {
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }
}
