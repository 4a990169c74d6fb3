/** `POST /v1/batch`: runs calls side by side, and sends each result when it is ready (docs/internals/batches.md). */
import { invariant } from "@rhea/common";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { JSON_BYTES, readBody } from "../http/body.js";
import { OpenExchange, type Exchanges } from "../http/exchange.js";
import { Problem, invalid } from "../http/problem.js";
import type { Route } from "../http/route.js";
import { headerChecker, queryParser } from "../http/validation.js";
import { BatchedCall, batchRoutesOf, type Batch } from "./call.js";
import { BATCH_TYPE, encodeResults, parseBatch } from "./format.js";
import { sessionParser } from "./sessions.js";

const PATH = "/v1/batch";
/** The largest call, with its line. */
const MAX_BYTES = JSON_BYTES + (1 << 20);

/** Is told of each call that has ended, for the audit log and the metrics. */
export type CallObserver = (call: BatchedCall, request: FastifyRequest) => void;

function checkSize(bytes: number): void {
  if (bytes > MAX_BYTES) throw new Problem("BODY_TOO_LARGE", `a batch has at most ${MAX_BYTES} bytes`);
}

/** Writes the results of one turn of the event loop together. A batch that ends in one turn gets a plain response. */
function resultWriter(exchange: OpenExchange, count: number, exchanges: Exchanges): (call: BatchedCall) => void {
  const response = exchange.reply.hijack().raw;
  let [ready, left] = [[] as BatchedCall[], count];
  const flush = (): void => {
    if (ready.length === 0) return;
    const bytes = encodeResults(ready);
    const held = ready.reduce((sum, { body }) => sum + body.length, 0);
    ready = [];
    if (!response.headersSent)
      response.writeHead(200, {
        "content-type": BATCH_TYPE,
        ...(left === 0 ? { "content-length": bytes.length } : { "x-accel-buffering": "no" }), // for nginx
        ...(exchanges.phase !== "serving" && { connection: "close" }),
      });
    if (left === 0) response.end(bytes);
    else response.write(bytes, () => exchange.count(-held));
    if (response.writableLength > 0 && bytes.length > response.writableHighWaterMark)
      response.setTimeout(exchanges.config.clientTimeoutMs);
  };
  return (call) => {
    ready.push(call);
    if (--left === 0) flush();
    else if (ready.length === 1) setImmediate(flush);
  };
}

/** `routes` must not be audited ones: `observe` does that here. */
export function addBatchRoute(
  app: FastifyInstance,
  routes: readonly Route[],
  exchanges: Exchanges,
  observe: CallObserver,
): void {
  const known = batchRoutesOf(routes);
  const [checkHeaders, refuseParameters] = [
    headerChecker({ isWrite: true, method: "POST", path: PATH }),
    queryParser({}),
  ];
  app.post(PATH, { config: { isBatch: true } }, async (request, reply) => {
    const { login, raw, headers } = request;
    invariant(login !== undefined, "a batch reached its handler without a login");
    const exchange = new OpenExchange(exchanges, login, reply);
    checkHeaders(headers);
    refuseParameters(request.originalUrl);
    if ("idempotency-key" in headers) throw invalid("a batch takes no Idempotency-Key: give each write a session");
    const messages = parseBatch(await readBody(raw, checkSize, exchange));
    if (messages.length === 0) throw invalid("the batch has no calls");
    const batch: Batch = { routes: known, login, exchange, parseSession: sessionParser(login.user) };
    const write = resultWriter(exchange, messages.length, exchanges);
    for (const [index, message] of messages.entries()) {
      const call = new BatchedCall(batch, message, index);
      void call.run().then(() => {
        observe(call, request);
        write(call);
      });
    }
  });
}
