/**
 * The RPCs behind `rheactl kept`: list, extend, drop and export the retained data of removed replicas. They work
 * without PD.
 */
import { RheaError, errorToWire, type RpcServer, type RpcStream } from "@rhea/common";
import { KvMethods, type KeptRangeInit, type KeptRowInit, type KeptRowsInit, type KeptRowsRequest } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { requireCluster } from "../base/protocol.js";
import { descriptorToProto } from "../format/descriptor.js";
import type { RetainedData, RetainedInfo } from "../retention/retained-data.js";
import type { RetainedRow } from "../retention/retained-rows.js";

type Own = Pick<StoreEngineOptions, "clusterId" | "storeId">;

export function addRetentionService(server: RpcServer, retained: RetainedData, own: Own): void {
  server.unary(KvMethods.Kept, async ({ id, drop, keepMs, clusterId }) => {
    requireCluster(clusterId, own);
    if (drop) await retained.drop(id);
    else if (id !== 0) await retained.retainFor(id, keepMs);
    return { kept: retained.list().map(toWire) };
  });
  server.stream(KvMethods.KeptRows, (stream) => serveRows(stream, retained, own));
}

/** Sends all rows of one request and then `end`; an error is the last message instead. */
function serveRows(stream: RpcStream<KeptRowsRequest, KeptRowsInit>, retained: RetainedData, own: Own): void {
  let onWritable = (): void => undefined;
  let isClosed = false;
  const send = async ({ id, clusterId }: KeptRowsRequest): Promise<void> => {
    requireCluster(clusterId, own);
    for await (const rows of retained.rows(id)) {
      if (isClosed) return;
      if (!stream.send({ rows: rows.map(rowToWire) })) await new Promise<void>((resolve) => (onWritable = resolve));
    }
    stream.send({ end: true });
  };
  stream.listen({
    onMessage: (request) => {
      void send(request)
        .catch((error: unknown) => stream.send({ error: errorToWire(RheaError.from(error)) }))
        .then(() => stream.close());
    },
    onDrain: () => onWritable(),
    onClose: () => {
      isClosed = true;
      onWritable();
    },
  });
}

function toWire(info: RetainedInfo): KeptRangeInit {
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

function rowToWire(row: RetainedRow): KeptRowInit {
  switch (row.kind) {
    case "value":
      return { key: row.key, value: row.value, ttlMs: row.ttlMs };
    case "sequence":
      return { key: row.key, next: row.next };
    case "damaged":
      return { key: row.key };
  }
}
