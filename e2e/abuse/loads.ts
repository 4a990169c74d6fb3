/** Ways to take a store's memory or time with requests that are well-formed. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectHttp2, type ClientHttp2Session } from "node:http2";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import type { TlsFiles } from "@rhea/common";
import { grpcNet } from "@rhea/rpc";
import { Command, CommandKind, KvMethods, LIMITS, ReadKind, type KvOperationInit } from "@rhea/proto";
import { until } from "../harness/process.js";
import { floodWithFrames } from "./frames.js";
import { framed } from "./messages.js";

/** Whom a load goes to, and as who. Its keys begin with `open/`. */
export interface Target {
  readonly pd: string;
  /** The leader of the only region. */
  readonly store: string;
  readonly region: { readonly regionId: number; readonly confVer: number; readonly version: number };
  readonly tls: TlsFiles;
}

const MIB = 1 << 20;
const CALL = { ":method": "POST", ":path": KvMethods.Operations.path, "content-type": "application/grpc" };
const CALLS_OF_A_USER = 2_048;
const LARGE_KEY = Buffer.from("open/large");
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const MEDIUM_KEYS = times(14, (i) => `open/medium/${i}`);

/** Writes the values that the loads read. */
export async function prepare(kv: RheaClient): Promise<void> {
  await kv.put(LARGE_KEY, randomBytes(5 * MIB));
  for (const key of MEDIUM_KEYS) await kv.put(key, randomBytes(MIB));
}

/** By what they do. Each resolves when the store has answered or cut it. */
export const LOADS: Readonly<Record<string, (target: Target) => Promise<unknown>>> = {
  "100 clients, one getAndPut of 5 MiB each": async (target) => {
    const value = randomBytes(5 * MIB);
    for (let i = 0; i < 20; i++)
      await Promise.all(times(5, () => withClient(target, (kv) => kv.getAndPut(LARGE_KEY, value))));
  },
  "five multi-gets of 14 MiB of values": (target) =>
    Promise.all(times(5, () => withClient(target, (kv) => kv.multiGet(MEDIUM_KEYS)))),
  "five multi-gets of 14 MiB of keys": (target) => {
    const keys = new Array<Buffer>((14 * MIB) / 8).fill(Buffer.from("open/x"));
    const message = encode(target, [{ id: 1, read: { kind: ReadKind.READ_MULTI_GET, keys } }]);
    return Promise.all(times(5, () => exchange(target, message, 1, "BATCH_TOO_LARGE")));
  },
  "100 unfinished messages": (target) => {
    const begun = framed(Buffer.alloc(15 * MIB)).subarray(0, 4 * MIB);
    return Promise.all(times(100, () => sendAndHang(target, begun)));
  },
  "1,000 gets of 5 MiB that nobody takes": (target) => {
    const gets = times(50, (id) => ({ id, read: { kind: ReadKind.READ_GET, key: LARGE_KEY } }));
    // Those that got nothing but refusals have nothing waiting, and stay.
    return Promise.any(times(20, () => sendAndHang(target, framed(encode(target, gets)))));
  },
  "40 calls, one get of 5 MiB each": async (target) => {
    const session = await openSession(target);
    for (let i = 0; i < 40; i++) await takeLargeValue(session, target);
  },
  "60 connections that stay open after one get of 5 MiB": async (target) => {
    const sessions: ClientHttp2Session[] = [];
    for (let i = 0; i < 60; i++) {
      const session = await openSession(target);
      sessions.push(session);
      session.setLocalWindowSize(8 * MIB);
      await new Promise((resolve) => session.settings({ initialWindowSize: 8 * MIB }, resolve));
      await takeLargeValue(session, target);
    }
    await until("the store ends the oldest", async () => sessions[0]?.destroyed === true || undefined, 60_000);
  },
  "2,000 putIfAbsent that each meet 5 MiB": (target) => {
    const command = Command.encode({
      kind: CommandKind.CMD_PUT_IF_ABSENT,
      key: LARGE_KEY,
      value: Buffer.alloc(0),
    }).finish();
    return exchange(
      target,
      encode(
        target,
        times(2_000, (id) => ({ id, command })),
      ),
      2_000,
    );
  },
  "100,000 sessions in one message": (target) => {
    const body = { kind: CommandKind.CMD_DELETE, key: Buffer.from("open/x"), seq: 1, lowestOutstanding: 1 };
    const issuedAt = Date.now() - 100_000;
    const deletes = times(100_000, (id) => ({
      id,
      command: Command.encode({ ...body, clientId: randomBytes(16), issuedAt: issuedAt + id }).finish(),
    }));
    return exchange(target, encode(target, deletes), deletes.length);
  },
  "250 calls with headers full of commas": async (target) => {
    const session = await openSession(target);
    const headers = { ...CALL, "a-bin": times(20, () => ",".repeat(2_900)) };
    const hello = framed(encode(target, []));
    const calls = times(250, () => session.request(headers));
    for (const call of calls) call.write(hello);
    await Promise.all(calls.map((call) => once(call, "data")));
  },
  "100 connections that open 250 calls each at once": async (target) => {
    const sessions = [];
    for (let i = 0; i < 100; i++) sessions.push(await openSession(target));
    const calls = sessions.flatMap((session) => times(250, () => session.request(CALL)));
    // How fast the store is decides whether they are refused one by one, or with their connection.
    let open = calls.length;
    await new Promise<void>((resolve) => {
      // Node does not always notice that a connection was reset while it was writing.
      setTimeout(resolve, 15_000);
      for (const call of calls)
        call
          .on("error", () => undefined)
          .once("close", () => --open <= CALLS_OF_A_USER && resolve())
          .once("response", (headers) => "grpc-status" in headers && call.close());
    });
  },
  "200 MiB of tiny HTTP/2 frames": ({ store, tls }) => floodWithFrames(store, tls, 100),
  "ten lists of the greatest length": (target) => {
    const entries = times(LIMITS.writtenKeys, (i) => ({ key: `open/list/${i}`, value: "x".repeat(100) }));
    return withClient(target, (kv) => Promise.all(times(10, () => kv.putAll(entries))));
  },
};

async function withClient(target: Target, call: (kv: RheaClient) => Promise<unknown>): Promise<void> {
  const kv = await connect({ pd: [target.pd], tls: target.tls, timeoutMs: 120_000 });
  await call(kv).finally(() => kv.close());
}

/** In a call of its own. */
async function takeLargeValue(session: ClientHttp2Session, target: Target): Promise<void> {
  const call = session.request(CALL);
  let bytes = 0;
  call.write(framed(encode(target, [{ id: 1, read: { kind: ReadKind.READ_GET, key: LARGE_KEY } }])));
  for await (const chunk of call) if ((bytes += (chunk as Buffer).length) > 5 * MIB) break;
}

function encode({ region }: Target, operations: readonly KvOperationInit[]): Uint8Array {
  return KvMethods.Operations.encodeRequest({ hello: { protocolVersion: 1 }, regions: [{ ...region, operations }] });
}

/** Sends a message and takes its answers, of which one at least must be `expected`: an error's code, or "ok". */
async function exchange({ store, tls }: Target, message: Uint8Array, answers: number, expected = "ok"): Promise<void> {
  const channel = grpcNet({ tls }).connect(store);
  const stream = channel.stream({ ...KvMethods.Operations, encodeRequest: () => message });
  const outcomes = new Set<string>();
  let left = answers;
  await new Promise<void>((resolve, reject) => {
    stream.listen({
      onMessage: ({ results }) => {
        for (const { error } of results) outcomes.add(error?.code ?? "ok");
        if ((left -= results.length) === 0) stream.close();
      },
      onClose: (error) => (left === 0 ? resolve() : reject(error ?? new Error(`${left} answers are missing`))),
    });
    stream.send({});
  });
  channel.close();
  assert.ok(outcomes.has(expected), [...outcomes].join());
}

async function openSession({ store, tls }: Target) {
  const [ca, cert, key] = [tls.caFile, tls.certFile, tls.keyFile].map((file) => readFileSync(file));
  const session = connectHttp2(`https://${store}`, { ca, cert, key, servername: "", maxSessionMemory: 100 });
  await once(session, "remoteSettings");
  return session.on("error", () => undefined);
}

/** Sends bytes on a connection of its own and reads nothing, until the store ends the call. */
async function sendAndHang(target: Target, bytes: Buffer): Promise<void> {
  const session = await openSession(target);
  const call = session.request(CALL);
  call.on("error", () => undefined).write(bytes);
  await once(call, "aborted", { signal: AbortSignal.timeout(90_000) });
  session.destroy();
}
