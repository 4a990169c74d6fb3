/**
 * The messages of the gateway's WebSocket for native calls. Each is a byte for its kind, four for its call's id, and a
 * payload. A unary call is a stream of one message each way, as in gRPC.
 */
import { MAX_MESSAGE_BYTES } from "../grpc/grpc-stream.js";

export const NATIVE_PATH = "/v1/native";
export const TUNNEL_PATH = "/v1/tunnel";
/** The largest message of a tunnel, which the gateway buffers for callers that have not logged in. */
export const TUNNEL_MESSAGE_BYTES = 64 << 10;
/** Names the user that a person or job acts as. */
export const USER_HEADER = "rhea-user";

const HEAD_BYTES = 5;
export const MAX_FRAME_BYTES = HEAD_BYTES + MAX_MESSAGE_BYTES;

export const FRAME = {
  /** From the client: `PATH ADDRESS`. With an empty address, the gateway picks a PD member or a store. */
  open: 1,
  message: 2,
  /** From the client: it sends no more. From the gateway: the call has ended, with an error in JSON or no payload. */
  end: 3,
  /** From the client. */
  cancel: 4,
} as const;

export function encodeFrame(kind: number, id: number, payload: Uint8Array | string = ""): Buffer {
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  head.writeUInt32BE(id, head.writeUInt8(kind));
  return Buffer.concat([head, typeof payload === "string" ? Buffer.from(payload) : payload]);
}

/** Throws RangeError if it is too short. */
export function decodeFrame(frame: Buffer): { kind: number; id: number; payload: Buffer } {
  return { kind: frame.readUInt8(0), id: frame.readUInt32BE(1), payload: frame.subarray(HEAD_BYTES) };
}
