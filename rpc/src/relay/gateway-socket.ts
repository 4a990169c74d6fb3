/** Opens the WebSocket to a gateway, and logs in with it. */
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { isIP, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import { connect, type ConnectionOptions } from "node:tls";
import { RheaError, decodePem, decodeText, type GatewayOptions } from "@rhea/common";
import { expandHome } from "@rhea/common/env-node";
import type { WebSocket } from "ws";
import { checkServerIdentity } from "../tls/server-identity.js";
import { MAX_FRAME_BYTES, NATIVE_PATH, TUNNEL_MESSAGE_BYTES, USER_HEADER } from "./frames.js";

const HANDSHAKE_TIMEOUT_MS = 15_000;

function read(file: string): Buffer {
  try {
    return readFileSync(expandHome(file));
  } catch (cause) {
    throw new RheaError("INVALID_CONFIG", `cannot read ${file}: ${RheaError.from(cause).message}`, { cause });
  }
}

function headersOf({ user, tokenFile }: GatewayOptions): Record<string, string> {
  const named = user === undefined ? {} : { [USER_HEADER]: user };
  if (tokenFile === undefined) return named;
  const token = decodeText(read(tokenFile), tokenFile).trim();
  if (/^[!-~]+$/.test(token)) return { ...named, authorization: `Bearer ${token}` };
  throw new RheaError("INVALID_CONFIG", `the token file ${tokenFile} must hold one token, and nothing else`);
}

async function refusalIn(response: IncomingMessage, url: string): Promise<RheaError> {
  const { statusCode = 0, headers } = response;
  const isProblem = headers["content-type"]?.startsWith("application/problem+json") === true;
  const body = await text(response);
  const { detail = `it answered with status ${statusCode}` } = (isProblem ? JSON.parse(body) : {}) as {
    detail?: string;
  };
  if (statusCode === 401 || statusCode === 403) return new RheaError("PERMISSION_DENIED", `${url}: ${detail}`);
  if (statusCode === 429 || statusCode >= 500) return new RheaError("UNAVAILABLE", `${url}: ${detail}`);
  const advice = "it must be a gateway of Rhea 0.7 or later, and a proxy in front must pass WebSockets";
  return new RheaError("INVALID_CONFIG", `${url}: ${detail}; ${advice}`);
}

/** TLS writes a large value at once, and each write to a tunnel becomes one message. */
function inSlices(tunnel: Duplex): Duplex {
  const sliced = new Duplex({
    read: () => tunnel.resume(),
    write(chunk: Buffer, _encoding, done) {
      let at = 0;
      while (chunk.length - at > TUNNEL_MESSAGE_BYTES) tunnel.write(chunk.subarray(at, (at += TUNNEL_MESSAGE_BYTES)));
      tunnel.write(chunk.subarray(at), done);
    },
    final: (done) => tunnel.end(done),
    destroy(error, done) {
      tunnel.destroy();
      done(error);
    },
  });
  tunnel.on("data", (chunk: Buffer) => sliced.push(chunk) || tunnel.pause());
  tunnel.on("end", () => sliced.push(null)).on("error", (error) => sliced.destroy(error));
  tunnel.on("close", () => tunnel.readableEnded || sliced.destroy());
  return sliced;
}

async function tlsOptions(options: GatewayOptions, { hostname }: URL): Promise<object> {
  const pem = (file: string | undefined) => (file === undefined ? undefined : decodePem(read(file)));
  const host = hostname.replace(/^\[|\]$/g, "");
  const tls: ConnectionOptions = {
    ca: pem(options.caFile),
    cert: pem(options.certFile),
    key: pem(options.keyFile),
    checkServerIdentity: (_name, certificate) => checkServerIdentity(host, certificate),
  };
  if (options.tunnel === undefined) return tls;
  const socket = inSlices(await options.tunnel());
  return { createConnection: () => connect({ ...tls, socket, host, servername: isIP(host) === 0 ? host : "" }) };
}

/** Rejects with PERMISSION_DENIED and the gateway's reason, INVALID_CONFIG or UNAVAILABLE. */
export async function openGatewaySocket(
  options: GatewayOptions,
  signal: AbortSignal,
): Promise<{ readonly ws: WebSocket; readonly socket: Socket }> {
  // Stores, PD and most clients never need this module.
  const [{ WebSocket }] = await Promise.all([import("ws"), options.refresh?.()]);
  const url = new URL(options.url.replace(/\/$/, "") + NATIVE_PATH);
  const ws = new WebSocket(url, {
    headers: headersOf(options),
    ...(await tlsOptions(options, url)),
    maxPayload: MAX_FRAME_BYTES,
    perMessageDeflate: false,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
  });
  return new Promise((resolve, reject) => {
    const fail = (cause: Error): void =>
      reject(new RheaError("UNAVAILABLE", `the gateway ${options.url}: ${cause.message}`, { cause }));
    ws.on("error", fail);
    ws.once("upgrade", ({ socket }) => ws.once("open", () => resolve({ ws, socket })));
    ws.once("unexpected-response", (_request, response) => {
      void refusalIn(response, options.url)
        .then(reject, fail)
        .finally(() => ws.terminate());
    });
    if (signal.aborted) ws.terminate();
    else signal.addEventListener("abort", () => ws.terminate());
  });
}
