/**
 * Converts the model's requests to etcd's messages, and etcd's responses back. The checker compares results as JSON
 * text, so fields must be created in the same order as in `model.ts`. Writes always ask for the previous values.
 */
import { toBytes } from "@rhea/proto";
import {
  CompareTarget,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
  type KeyValue,
  type RequestOpInit,
  type ResponseOp,
} from "@rhea/proto/etcd";
import type { Keys, Kv, Request, Response, Step } from "./model.js";

export const keysOf = ({ key, end }: Keys) => ({ key: Buffer.from(key), rangeEnd: Buffer.from(end) });

/**
 * Pads a value that ends in `+N` with spaces to N bytes. `kvOf` cuts it at the first space, so the history stays small.
 * The model's values must therefore contain no space.
 */
const padded = (value: string): Buffer => Buffer.from(value.padEnd(Number(value.split("+")[1] ?? 0)));

export function kvOf({ key, value, createRevision, modRevision, version, lease }: KeyValue): Kv {
  const blank = value.indexOf(32);
  const [name, unpadded] = [Buffer.from(key).toString(), Buffer.from(blank < 0 ? value : value.subarray(0, blank))];
  return { key: name, value: unpadded.toString(), createRevision, modRevision, version, lease: Number(lease) };
}

function operationOf(step: Step, serializable = false): RequestOpInit {
  if (step.kind === "delete") return { requestDeleteRange: { ...keysOf(step), prevKv: true } };
  if (step.kind === "range")
    return { requestRange: { ...keysOf(step), revision: step.revision, limit: step.limit, serializable } };
  const { key, value, lease } = step;
  return { requestPut: { key: Buffer.from(key), value: padded(value), lease: BigInt(lease), prevKv: true } };
}

function resultOf({ responseRange, responseDeleteRange, responsePut }: Partial<ResponseOp>): Response["results"][0] {
  if (responseRange) return { kvs: responseRange.kvs.map(kvOf), count: responseRange.count };
  if (responseDeleteRange) return { kvs: responseDeleteRange.prevKvs.map(kvOf), count: responseDeleteRange.deleted };
  return { kvs: responsePut?.prevKv ? [kvOf(responsePut.prevKv)] : [], count: 1 };
}

interface Encoded {
  readonly method: string;
  readonly bytes: Uint8Array;
  readonly read: (response: Uint8Array) => Response;
}

function singleOp(method: string, bytes: Uint8Array, read: (response: Uint8Array) => Partial<ResponseOp>): Encoded {
  return { method, bytes, read: (response) => ({ succeeded: true, results: [resultOf(read(response))] }) };
}

export function encode({ guard, success, failure = [], isSerializable }: Request): Encoded {
  const operations = success.map((step) => operationOf(step, isSerializable));
  const { requestRange, requestPut, requestDeleteRange } = (!guard && operations.length === 1 && operations[0]) || {};
  if (requestRange)
    return singleOp("KV/Range", toBytes(RangeRequest, requestRange), (b) => ({
      responseRange: RangeResponse.decode(b),
    }));
  if (requestPut)
    return singleOp("KV/Put", toBytes(PutRequest, requestPut), (b) => ({ responsePut: PutResponse.decode(b) }));
  if (requestDeleteRange) {
    const bytes = toBytes(DeleteRangeRequest, requestDeleteRange);
    return singleOp("KV/DeleteRange", bytes, (b) => ({ responseDeleteRange: DeleteRangeResponse.decode(b) }));
  }
  const compare = guard ? [{ ...guard, key: Buffer.from(guard.key), target: CompareTarget.MOD }] : [];
  return {
    method: "KV/Txn",
    bytes: toBytes(TxnRequest, { compare, success: operations, failure: failure.map((step) => operationOf(step)) }),
    read(response) {
      const { succeeded, responses } = TxnResponse.decode(response);
      return { succeeded, results: responses.map(resultOf) };
    },
  };
}
