/** Reads request bodies. Unlike Fastify's parsers, it charges for bytes as they arrive. */
import type { IncomingMessage } from "node:http";
import { LIMITS } from "@rhea/proto";
import { Problem, invalid } from "./problem.js";
import type { Exchange, Route } from "./route.js";

/** The largest transaction, in base64. */
export const JSON_BYTES = 12 << 20;
/** The memory of a chunk beside its bytes. */
const CHUNK_BYTES = 128;
const DISCARD_MS = 2_000;

export const hasBody = ({ headers }: IncomingMessage): boolean =>
  "transfer-encoding" in headers || (headers["content-length"] ?? "0") !== "0";

export function requireSize({ body, method, path }: Route, bytes: number): void {
  if (body === undefined) {
    if (bytes > 0) throw invalid(`${method} ${path} takes no body: its parameters go in the URL`);
  } else if ("contentMediaType" in body && bytes > LIMITS.valueBytes)
    throw new Problem("VALUE_TOO_LARGE", `a value has at most ${LIMITS.valueBytes} bytes`);
  else if (bytes > JSON_BYTES) throw new Problem("BODY_TOO_LARGE", `a JSON body has at most ${JSON_BYTES} bytes`);
}

/** `checkSize` throws if the body is too large. */
export function readBody(
  request: IncomingMessage,
  checkSize: (bytes: number) => void,
  exchange: Exchange,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    checkSize(Number(request.headers["content-length"] ?? 0));
    const chunks: Buffer[] = [];
    let bytes = 0;
    const onData = (chunk: Buffer): void => {
      try {
        checkSize((bytes += chunk.length));
        exchange.charge(chunk.length + CHUNK_BYTES);
        chunks.push(chunk);
      } catch (error) {
        chunks.length = 0;
        request.off("data", onData);
        reject(Problem.from(error));
      }
    };
    const onAbort = (): void => reject(invalid("the connection closed before the body was complete"));
    if (request.destroyed) onAbort();
    request.on("data", onData).on("error", onAbort);
    request.on("end", () => resolve(Buffer.concat(chunks.splice(0))));
  });
}

/** Many clients read nothing until they have sent everything, and would see a reset instead of an early refusal. */
export async function discardBody(request: IncomingMessage): Promise<void> {
  if (request.complete || !hasBody(request)) return;
  await new Promise<void>((resolve) => {
    const timer = setTimeout(resolve, DISCARD_MS).unref();
    request.resume().once("close", () => {
      clearTimeout(timer);
      resolve();
    });
  });
}
