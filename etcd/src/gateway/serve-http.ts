import type { CallListener, Pages, Session } from "../call.js";
import { NOOP_LISTENER } from "../replica-call.js";
import { CODE } from "../status.js";
import { sendBody, sendError, type HttpExchange } from "./http-exchange.js";
import { JsonCall } from "./json-call.js";
import { isGatewayUrl, routeOf } from "./routes.js";

const NOT_FOUND = { code: CODE.notFound, message: "Not Found" };
const WRONG_METHOD = { code: CODE.unimplemented, message: "Method Not Allowed" };
/** Otherwise any site that a developer visits could write to a local cluster. */
const FROM_BROWSER = {
  code: CODE.permissionDenied,
  message: "rhea: the gateway refuses requests with an Origin header",
};

/**
 * Dispatches a request that is not gRPC to the JSON gateway, or to the health and metrics pages. Both HTTP servers call
 * it.
 */
export function serveHttp(exchange: HttpExchange, session: Session, pages: Pages): CallListener {
  const { path, method } = exchange;
  if (method === "GET" && !isGatewayUrl(path)) {
    const onCancel = pages(path, ({ httpStatus, type, body }) => sendBody(exchange, httpStatus, type, body));
    return { ...NOOP_LISTENER, onCancel };
  }
  const route = routeOf(path);
  if (!isGatewayUrl(path)) sendError(exchange, WRONG_METHOD, 405);
  else if (route === undefined) sendError(exchange, NOT_FOUND);
  else if (method !== "POST") sendError(exchange, WRONG_METHOD);
  else if (exchange.hasOrigin) sendError(exchange, FROM_BROWSER);
  else return new JsonCall(exchange, route, session);
  return NOOP_LISTENER;
}
