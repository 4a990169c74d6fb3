/** Administration of kept data over the network: for `rheactl kept`, also while PD is away. */
import { RheaError, errorToWire, type RpcServer, type RpcStream, type StreamListener } from "@rhea/common";
import { KvMethods, type KeptRangeInit, type KeptRowInit, type KeptRowsInit, type KeptRowsRequest } from "@rhea/proto";
import type { StoreEngineOptions } from "../engine/api.js";
import { descriptorToProto } from "../format/descriptor.js";
import { clusterMismatch } from "../service/routes.js";
import type { KeptData, KeptInfo } from "./kept-data.js";
import type { KeptRow } from "./kept-rows.js";

export function addKeptService(
  server: RpcServer,
  kept: KeptData,
  own: Pick<StoreEngineOptions, "clusterId" | "storeId">,
): void {
  server.unary(KvMethods.Kept, async ({ id, drop, keepMs, clusterId }) => {
    const mismatch = clusterMismatch(clusterId, own);
    if (mismatch !== undefined) throw mismatch;
    if (drop) await kept.drop(id);
    else if (id !== 0) await kept.keepFor(id, keepMs);
    return { kept: kept.list().map(toWire) };
  });
  server.stream(KvMethods.KeptRows, (stream) => stream.listen(new RowSender(stream, kept, own)));
}

/** Sends all rows of one request and then `end`; an error is the last message instead. */
class RowSender implements StreamListener<KeptRowsRequest> {
  readonly #stream: RpcStream<KeptRowsRequest, KeptRowsInit>;
  readonly #kept: KeptData;
  readonly #own: Pick<StoreEngineOptions, "clusterId" | "storeId">;
  #onRoom: (() => void) | undefined;
  #isClosed = false;

  constructor(
    stream: RpcStream<KeptRowsRequest, KeptRowsInit>,
    kept: KeptData,
    own: Pick<StoreEngineOptions, "clusterId" | "storeId">,
  ) {
    this.#stream = stream;
    this.#kept = kept;
    this.#own = own;
  }

  onMessage(request: KeptRowsRequest): void {
    this.#send(request).then(
      () => this.#stream.close(),
      (error: unknown) => {
        this.#stream.send({ error: errorToWire(RheaError.from(error)) });
        this.#stream.close();
      },
    );
  }

  onDrain(): void {
    this.#onRoom?.();
  }

  onClose(): void {
    this.#isClosed = true;
    this.#onRoom?.();
  }

  async #send({ id, clusterId }: KeptRowsRequest): Promise<void> {
    const mismatch = clusterMismatch(clusterId, this.#own);
    if (mismatch !== undefined) throw mismatch;
    for await (const rows of this.#kept.rows(id)) {
      if (this.#isClosed) return;
      if (this.#stream.send({ rows: rows.map(rowToWire) })) continue;
      await new Promise<void>((resolve) => (this.#onRoom = resolve));
    }
    this.#stream.send({ end: true });
  }
}

function toWire(info: KeptInfo): KeptRangeInit {
  const { id, descriptor, peerId, reason, sinceMs, leftMs, isUnproven, place, applied } = info;
  return {
    id,
    peerId,
    reason,
    sinceMs,
    leftMs,
    unproven: isUnproven,
    inFiles: place === "files",
    region: descriptorToProto(descriptor),
    approximateSize: Math.round(applied.approximateSize),
    approximateKeys: Math.round(applied.approximateKeys),
  };
}

function rowToWire(row: KeptRow): KeptRowInit {
  switch (row.kind) {
    case "value":
      return { key: row.key, value: row.value };
    case "sequence":
      return { key: row.key, next: row.next };
    case "damaged":
      return { key: row.key };
  }
}
