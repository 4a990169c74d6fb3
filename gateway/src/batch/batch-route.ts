/** `POST /v1/batch`: runs calls side by side, and sends each result when it is ready (docs/internals/batches.md). */
import { invariant } from "@rhea/common";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { JSON_BYTES, readBody } from "../http/body.js";
import { OpenExchange, type Exchanges } from "../http/exchange.js";
import { Problem, invalid } from "../http/problem.js";
import type { Route } from "../http/route.js";
import { headerChecker, queryParser } from "../http/validation.js";
import { BatchedCall, batchRoutesOf, type Batch } from "./call.js";
import { parseBatch } from "./format.js";
import { resultWriter } from "./result-writer.js";
import { sessionParser } from "./sessions.js";

const PATH = "/v1/batch";
/** The largest call, with its line. */
const MAX_BYTES = JSON_BYTES + (1 << 20);

/** Is told of each call that has ended, for the audit log and the metrics. */
export type CallObserver = (call: BatchedCall, request: FastifyRequest) => void;

function checkSize(bytes: number): void {
  if (bytes > MAX_BYTES) throw new Problem("BODY_TOO_LARGE", `a batch has at most ${MAX_BYTES} bytes`);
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
    request.receivedMs = reply.elapsedTime;
    const batch: Batch = { routes: known, login, exchange, parseSession: sessionParser() };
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
