/**
 * HTTP/2 as no library would speak it: frames in any order, with any flags, for calls that have ended or never began.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type TLSSocket } from "node:tls";
import type { TlsFiles } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import { METHODS, framed, type Choose } from "./messages.js";

const TYPE = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, window: 8 } as const;
const [END_STREAM, END_HEADERS] = [1, 4];
const OPENING = Buffer.concat([
  Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  frame(TYPE.settings, 0, 0, Buffer.alloc(0)),
]);
const HELLO = framed(KvMethods.Operations.encodeRequest({ hello: { protocolVersion: 1 } }));
const BODIES = [
  HELLO,
  HELLO,
  HELLO.subarray(0, 6),
  Buffer.alloc(0),
  Buffer.alloc(5),
  Buffer.alloc(500),
  Buffer.of(0, 0, 64, 0, 0, 1),
];
const NUMBERS = [0, 1, 2, 8, 16_384, 2 ** 31 - 1];

function word(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function frame(type: number, flags: number, callId: number, body: Buffer): Buffer {
  return Buffer.concat([word(body.length).subarray(1), Buffer.of(type, flags), word(callId), body]);
}

function headersOfCall(choose: Choose): Buffer {
  const headers = {
    ":method": choose(["POST", "POST", "POST", choose(["HEAD", "GET", "PUT", "CONNECT"])]),
    ":scheme": "https",
    ":authority": "rhea",
    ":path": choose([
      KvMethods.Operations.path,
      KvMethods.Routes.path,
      "/rhea.Pd/ClusterInfo",
      choose(METHODS).path,
      "/nothing",
    ]),
    "content-type": choose(["application/grpc", "application/grpc", "application/grpc", "text/plain"]),
    "grpc-timeout": choose(["9S", "9S", "0n", "1m", "99999999H", "soon"]),
  };
  const literal = (text: string) => Buffer.concat([Buffer.of(text.length), Buffer.from(text)]);
  return Buffer.concat(
    Object.entries(headers).flatMap(([name, value]) => [Buffer.of(0), literal(name), literal(value)]),
  );
}

/** What one connection says, in bursts that each arrive together. */
export function wildBursts(choose: Choose): Buffer[] {
  let callId = -1;
  const open = () =>
    frame(TYPE.headers, END_HEADERS | choose([0, 0, 0, END_STREAM]), (callId += 2), headersOfCall(choose));
  const recent = () => Math.max(1, callId - choose([0, 0, 2, 4]));
  const data = () => frame(TYPE.data, choose([0, 0, END_STREAM]), recent(), choose(BODIES));
  const reset = () => frame(TYPE.reset, 0, recent(), word(choose(NUMBERS)));
  const rare = [
    () => frame(TYPE.headers, END_HEADERS | END_STREAM, recent(), Buffer.alloc(0)),
    () => frame(TYPE.settings, 0, 0, Buffer.concat([Buffer.of(0, choose([1, 3, 4, 4, 6])), word(choose(NUMBERS))])),
    () => frame(TYPE.window, 0, choose([0, recent()]), word(choose(NUMBERS))),
    () => frame(TYPE.goAway, 0, 0, Buffer.concat([word(0), word(choose(NUMBERS))])),
    () => frame(choose([2, 5, 6, 9, 99]), choose([0, 1, 255]), recent(), choose(BODIES)),
  ];
  const any = () => choose([open, open, data, data, data, reset, choose(rare)])();
  // The answer to the ping is the sign for the next burst.
  const burst = () => [
    open(),
    ...Array.from({ length: choose([1, 3, 12]) }, any),
    frame(TYPE.ping, 0, 0, Buffer.alloc(8)),
  ];
  return [[OPENING, ...burst()], burst(), burst(), burst()].map((frames) => Buffer.concat(frames));
}

/** A call after the connection's GOAWAY, in one read: without a guard, Node may write to memory that it has freed. */
export function callAfterGoodbye(choose: Choose): Buffer[] {
  const call = (id: number) => frame(TYPE.headers, END_HEADERS | END_STREAM, id, headersOfCall(choose));
  const goodbye = frame(TYPE.goAway, 0, 0, Buffer.alloc(8));
  return [Buffer.concat([OPENING, call(1), frame(TYPE.reset, 0, 1, word(8)), goodbye, call(3)])];
}

/** Sends each burst when something has come back, and hangs up. Resolves with the bytes that came. */
export function sendBursts(address: string, tls: TlsFiles, bursts: readonly Buffer[]): Promise<number> {
  const socket = dial(address, tls);
  const left = [...bursts];
  const sendNext = () => {
    const burst = left.shift();
    if (burst === undefined) socket.destroy();
    else socket.write(burst);
  };
  let received = 0;
  socket.setNoDelay().setTimeout(300, () => socket.destroy());
  socket.on("secureConnect", sendNext).on("error", () => undefined);
  socket.on("data", ({ length }: Buffer) => {
    received += length;
    sendNext();
  });
  return new Promise((resolve) => socket.on("close", () => resolve(received)));
}

function dial(address: string, tls: TlsFiles): TLSSocket {
  const [ca, cert, key] = [tls.caFile, tls.certFile, tls.keyFile].map((file) => readFileSync(file));
  return connect({
    host: "127.0.0.1",
    port: Number(address.split(":")[1]),
    ca,
    cert,
    key,
    ALPNProtocols: ["h2"],
  });
}

/**
 * Opens a call on each of many connections, then sends on all at once 2 MiB of frames that cost time and are no
 * message.
 */
export async function floodWithFrames(address: string, tls: TlsFiles, connections: number): Promise<void> {
  const call = frame(
    TYPE.headers,
    END_HEADERS,
    1,
    headersOfCall((choices) => choices[0] ?? assert.fail()),
  );
  const goodbye = frame(TYPE.goAway, 0, 0, Buffer.alloc(8));
  const flood = Buffer.alloc(goodbye.length << 17, goodbye);
  const sockets: TLSSocket[] = [];
  const closed: Promise<unknown>[] = [];
  while (sockets.length < connections) {
    const socket = dial(address, tls).on("error", () => undefined);
    // On a slow machine, the store closes the first connections before the last is open.
    closed.push(new Promise((resolve) => socket.on("close", resolve)));
    socket.write(Buffer.concat([OPENING, call, frame(TYPE.data, 0, 1, HELLO)]));
    await once(socket, "data");
    sockets.push(socket);
  }
  for (const socket of sockets) socket.end(flood);
  await Promise.all(closed);
}
