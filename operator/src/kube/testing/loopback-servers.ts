/** A TLS server that records who calls it, and proxies that lead only to that server. */
import { createHash } from "node:crypto";
import http from "node:http";
import https from "node:https";
import * as net from "node:net";
import type { Duplex } from "node:stream";
import { TLSSocket, type PeerCertificate } from "node:tls";
import { Closers } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { listenOnLoopback } from "@rhea/testkit";
import { createCa, issue } from "../../certificates/index.js";

/** From RFC 6455. */
const WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/** Accepts a port-forward, and sends "hi" on its data channel. */
function acceptForward({ headers }: http.IncomingMessage, socket: Duplex): void {
  const accept = createHash("sha1")
    .update(`${headers["sec-websocket-key"] ?? ""}${WEBSOCKET_GUID}`)
    .digest("base64");
  socket.write(
    `HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: v4.channel.k8s.io\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`,
  );
  socket.write("\x82\x05\x00\x50\x00hi", "latin1");
}

function callerOf({ headers, socket }: http.IncomingMessage): string {
  const certificate: Partial<PeerCertificate> = socket instanceof TLSSocket ? socket.getPeerCertificate() : {};
  const names = Object.keys(headers).filter((name) => /^(authorization|impersonate-)/.test(name));
  return [certificate.subject?.CN, ...names.sort().map((name) => headers[name])].filter(Boolean).join(" ");
}

export async function startLoopbackServers() {
  const validity = { nowMs: Date.now(), validMs: 3_600_000, rng: nodeRng };
  const ca = await createCa({ name: "kube", ...validity });
  const leaf = await issue({
    ...validity,
    ca,
    commonName: "ada",
    dnsNames: ["api.test"],
    ipAddresses: ["127.0.0.1", "::1"],
    usages: "both",
  });
  const callers: string[] = [];
  const proxied: string[] = [];
  const closers = new Closers();
  const listen = (server: net.Server) => listenOnLoopback(server, closers);
  const api = https.createServer(
    { cert: leaf.certPem, key: leaf.keyPem, requestCert: true, rejectUnauthorized: false },
    (request, response) => {
      callers.push(callerOf(request));
      response.end("{}");
    },
  );
  api.on("upgrade", (request, socket) => {
    callers.push(callerOf(request));
    acceptForward(
      request,
      socket.on("error", () => socket.destroy()),
    );
  });
  const port = await listen(api);
  const relay = (socket: Duplex, target: string, reply: string) => {
    proxied.push(target);
    socket.write(reply);
    const upstream = net.connect(port, "127.0.0.1").on("error", () => socket.destroy());
    socket
      .on("error", () => upstream.destroy())
      .pipe(upstream)
      .pipe(socket);
  };
  const proxy = http
    .createServer()
    .on("connect", ({ url, headers }, socket) =>
      relay(socket, [url, headers["proxy-authorization"]].join(" ").trim(), "HTTP/1.1 200 OK\r\n\r\n"),
    );
  const socks = net.createServer((socket) => {
    socket.once("data", () => {
      socket.write("\x05\x00");
      socket.once("data", (request: Buffer) =>
        relay(socket, String(request.subarray(5, -2)), "\x05\x00\x00\x01".padEnd(10, "\x00")),
      );
    });
  });
  const close = () => closers.close();
  return { ca, leaf, callers, proxied, port, proxyPort: await listen(proxy), socksPort: await listen(socks), close };
}
