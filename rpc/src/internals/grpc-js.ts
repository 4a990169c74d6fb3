/** Private fields of grpc-js that the gRPC server reads. */
import type { ServerHttp2Stream } from "node:http2";
import type { Server } from "node:net";
import type * as grpc from "@grpc/grpc-js";

/**
 * A call's HTTP/2 stream. The public API reports a message only after buffering all of it, which is too late for a
 * memory limit.
 */
export function streamOf(call: grpc.ServerDuplexStream<Buffer, Buffer>): ServerHttp2Stream {
  return (call as unknown as { call: { stream: ServerHttp2Stream } }).call.stream;
}

/**
 * The HTTP/2 servers behind a gRPC server. The public API has no events for handshakes or sessions, which the limits
 * need.
 */
export function listenersOf(server: grpc.Server): Iterable<Server> {
  return (server as unknown as { http2Servers: Map<Server, unknown> }).http2Servers.keys();
}
