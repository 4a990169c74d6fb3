/**
 * Admin calls for retained data: the rows of removed replicas that a store has not deleted yet. They go directly to the
 * store, so they work without PD.
 */
import { RheaError, errorFromWire, type Net, type RpcChannel } from "@rhea/common";
import { KvMethods, type KeptRange, type KeptRequestInit, type KeptRow, type KeptRowsRequestInit } from "@rhea/proto";

/**
 * One store's retained data: the rows of its removed replicas. Calls reject with the store's error (NOT_FOUND),
 * UNAVAILABLE or DEADLINE_EXCEEDED.
 */
export interface StoreKept {
  list(): Promise<KeptRange[]>;
  /** Retains the data for `ms` from now; by default until it is dropped. */
  keep(id: number, ms?: number): Promise<void>;
  /** Clears data at once. */
  drop(id: number): Promise<void>;
  /** All rows, values first; a row with neither value nor number is damaged. */
  rows(id: number): AsyncGenerator<readonly KeptRow[]>;
  close(): void;
}

/** Makes the calls to the store at `host:port`, which refuses them if it is of another cluster. */
export function createRetainedDataCalls(
  net: Net,
  address: string,
  timeoutMs: number,
  cluster: { readonly clusterId: number },
): StoreKept {
  const channel = net.connect(address);
  const call = (request: KeptRequestInit): Promise<{ kept: KeptRange[] }> =>
    channel.unary(KvMethods.Kept, { ...request, clusterId: cluster.clusterId }, { timeoutMs });
  return {
    list: async () => (await call({})).kept,
    keep: async (id, ms) => {
      await call({ id, keepMs: ms ?? null });
    },
    drop: async (id) => {
      await call({ id, drop: true });
    },
    rows: (id) => readRows(channel, { id, clusterId: cluster.clusterId }),
    close: () => channel.close(),
  };
}

async function* readRows(channel: RpcChannel, request: KeptRowsRequestInit): AsyncGenerator<readonly KeptRow[]> {
  const stream = channel.stream(KvMethods.KeptRows);
  const arrived: (readonly KeptRow[])[] = [];
  let outcome: RheaError | "whole" | undefined;
  let onUpdate: (() => void) | undefined;
  const wake = (): void => {
    onUpdate?.();
    onUpdate = undefined;
  };
  stream.listen({
    onMessage: ({ rows, end, error }) => {
      if (rows.length > 0) arrived.push(rows);
      if (error !== null) outcome = errorFromWire(error);
      else if (end) outcome = "whole";
      wake();
    },
    onClose: (error) => {
      outcome ??= RheaError.from(
        error ?? new RheaError("UNAVAILABLE", "the store ended the stream before the last row"),
      );
      wake();
    },
  });
  stream.send(request);
  try {
    for (;;) {
      for (let rows = arrived.shift(); rows !== undefined; rows = arrived.shift()) yield rows;
      if (outcome === "whole") return;
      if (outcome !== undefined) throw outcome;
      await new Promise<void>((resolve) => (onUpdate = resolve));
    }
  } finally {
    stream.close();
  }
}
