/** A keyspace as the store of RheaData objects. Each read and each commit is one etcd Txn. */
import { RheaError, asBuffer, retry } from "@rhea/common";
import { KEYSPACE_SETTINGS } from "@rhea/proto";
import {
  AuthenticateRequest,
  AuthenticateResponse,
  CompareTarget,
  TxnRequest,
  TxnResponse,
  WatchRequest,
  WatchResponse,
  type TxnRequestInit,
} from "@rhea/proto/etcd";
import type { DataStore, KeyspaceTarget, Transaction } from "../data/index.js";
import { EtcdChannel } from "./etcd-channel.js";

/** etcd's error texts for a missing, invalid or outdated token. `EtcdChannel` keeps them in its messages. */
const NEEDS_LOGIN = /user name is empty|invalid auth token|revision of auth store is old/;
const TOO_MANY_BYTES = /request is too large|message larger than max/;

/** Connects at the first call. */
export function connectKeyspaceStore(target: KeyspaceTarget): DataStore {
  const channel = new EtcdChannel(target);
  const txn = async (request: TxnRequestInit) => {
    const bytes = TxnRequest.encode(request).finish();
    try {
      return TxnResponse.decode(await withRetries(channel, target, () => unary(channel, "KV/Txn", bytes)));
    } catch (cause) {
      const { message } = RheaError.from(cause);
      const tooLarge = (size: string, limit: string) =>
        new RheaError(
          "BATCH_TOO_LARGE",
          `it needs ${size}, counting pruned keys and ownership records, which exceeds the keyspace's ${limit}: raise that, or split it into several objects`,
          { cause },
        );
      if (TOO_MANY_BYTES.test(message)) throw tooLarge(`${bytes.length} bytes`, "maxRequestBytes (1.5 MiB by default)");
      if (!message.includes("too many operations")) throw cause;
      throw tooLarge(`${request.success?.length ?? 0} keys`, "maxTxnOps (128 by default)");
    }
  };
  return {
    // A tenant cannot look up maxTxnOps. The keyspace enforces it on the read, which has every key of the commit.
    // It enforces its maxRequestBytes on the commit.
    limits: { keys: Infinity, bytes: KEYSPACE_SETTINGS.maxRequestBytes.max },
    async read(keys) {
      const { responses } = await txn({ success: keys.map((key) => ({ requestRange: { key: Buffer.from(key) } })) });
      const values = responses.map(({ responseRange }) => responseRange?.kvs[0]).map((kv) => kv && asBuffer(kv.value));
      return new Map(keys.map((key, index) => [key, values[index]]));
    },
    commit: async (transaction) => (await txn(toTxn(transaction))).succeeded,
    watch: (prefix, signal) => withRetries(channel, target, () => watchPrefix(channel, prefix, signal)),
    close: async () => channel.close(),
  };
}

function toTxn({ checks, writes }: Transaction): TxnRequestInit {
  return {
    compare: [...checks].map(([key, value]) => ({
      key: Buffer.from(key),
      ...(value === undefined ? { target: CompareTarget.VERSION, version: 0 } : { target: CompareTarget.VALUE, value }),
    })),
    success: [...writes].map(([key, value]) =>
      value === undefined
        ? { requestDeleteRange: { key: Buffer.from(key) } }
        : { requestPut: { key: Buffer.from(key), value } },
    ),
  };
}

async function unary(channel: EtcdChannel, method: string, request: Uint8Array): Promise<Buffer> {
  let response: Buffer | undefined;
  for await (const message of channel.call(method, request)) response = message;
  if (response === undefined) throw new RheaError("UNAVAILABLE", `${method} ended without a response`);
  return response;
}

/**
 * Tries each address, and logs in on demand. Repeating a commit is safe: once applied, it fails its own check of the
 * inventory.
 */
async function withRetries<T>(channel: EtcdChannel, target: KeyspaceTarget, call: () => Promise<T>): Promise<T> {
  return retry(call, {
    attempts: target.addresses.length + 1,
    isRetryable: ({ code, message }) => code === "UNAVAILABLE" || NEEDS_LOGIN.test(message),
    beforeRetry: ({ message }) => (NEEDS_LOGIN.test(message) ? logIn(channel, target) : undefined),
  });
}

async function logIn(channel: EtcdChannel, target: KeyspaceTarget): Promise<void> {
  const [, name, password] = /^([^:]+):(.*)$/s.exec(target.user ?? "") ?? [];
  if (name === undefined || password === undefined)
    throw new RheaError(
      "PERMISSION_DENIED",
      `keyspace ${target.name} has auth on: set RHEA_ETCD_USER to NAME:PASSWORD`,
    );
  channel.token = "";
  const request = AuthenticateRequest.encode({ name, password }).finish();
  channel.token = AuthenticateResponse.decode(await unary(channel, "Auth/Authenticate", request)).token;
}

async function watchPrefix(channel: EtcdChannel, prefix: string, signal: AbortSignal): Promise<AsyncIterable<string>> {
  const key = Buffer.from(prefix);
  // Declared keys are UTF-8, which never has this byte.
  const createRequest = { key, rangeEnd: Buffer.concat([key, Buffer.of(0xff)]) };
  const responses = channel.call("Watch/Watch", WatchRequest.encode({ createRequest }).finish(), signal);
  const first = await responses.next();
  const response = first.done === true ? undefined : WatchResponse.decode(first.value);
  if (response?.canceled === false) return changedKeys(responses);
  await responses.return();
  throw new RheaError("OPERATION_REFUSED", `cannot watch ${prefix}: ${response?.cancelReason ?? "the stream ended"}`);
}

async function* changedKeys(responses: AsyncIterable<Buffer>): AsyncGenerator<string> {
  for await (const bytes of responses) {
    const { canceled, events } = WatchResponse.decode(bytes);
    if (canceled) return;
    for (const { kv } of events) if (kv !== null) yield asBuffer(kv.key).toString();
  }
}
