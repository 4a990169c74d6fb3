import { createServer, request as httpRequest, type RequestListener } from "node:http";
import { closersPerTest, listenOnLoopback } from "@rhea/testkit";

/**
 * For a `describe`. The result starts a server and returns its URL. The nth handler serves the nth request, and the
 * last one all others.
 */
export function serversPerTest(): (...handlers: RequestListener[]) => Promise<string> {
  const closers = closersPerTest();
  return async (...handlers) => {
    let next = 0;
    const server = createServer((request, response) =>
      handlers[Math.min(next++, handlers.length - 1)]?.(request, response),
    );
    return `http://127.0.0.1:${await listenOnLoopback(server, closers)}`;
  };
}

export function reply(status: number, body = "", headers: Record<string, string> = {}): RequestListener {
  return (_request, response) => response.writeHead(status, headers).end(body);
}

export function errorXml(code: string, fields = ""): string {
  return `<Error><Code>${code}</Code><Message>from the server</Message>${fields}</Error>`;
}

/**
 * Proxies to `target`, keeping the signed Host header. The fault alters the upload, or strikes halfway through the
 * response.
 */
export function forward(target: string, fault?: "alter" | "break" | "stall"): RequestListener {
  return (request, response) => {
    const { method, headers, url: path } = request;
    const upstream = httpRequest(target, { method, headers, path }, (answer) => {
      response.writeHead(answer.statusCode ?? 502, answer.headers);
      if (fault === undefined || fault === "alter") {
        answer.pipe(response);
        return;
      }
      answer.once("data", (chunk: Buffer) => response.write(chunk.subarray(0, chunk.length >> 1)));
      if (fault === "break") answer.on("end", () => request.socket.end());
    });
    upstream.on("error", () => response.destroy());
    if (fault === "alter") request.once("data", (chunk: Buffer) => chunk.writeUInt8(chunk.readUInt8(0) ^ 1));
    request.pipe(upstream);
  };
}
