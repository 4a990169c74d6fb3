import type { Call, Status } from "../call.js";

/**
 * A plain HTTP request and its response, over HTTP/1.1 or HTTP/2. It follows the rules of a Call, except that `path`
 * includes the query, and that `write` and the listener's `onMessage` carry unframed pieces of the bodies. Ending it
 * with an error aborts the response.
 */
export interface HttpExchange extends Call {
  readonly method: string;
  /** It has an `Origin` header, so a web page sent it. */
  readonly hasOrigin: boolean;
  /** Call it once, before `write`. `length` is that of the body, if known. */
  respond(httpStatus: number, contentType: string, length?: number): void;
  /** Reports the memory that the handler holds now, which counts against the keyspace until the exchange ends. */
  setBufferedBytes(bytes: number): void;
}

export const JSON_TYPE = "application/json";

/** Indexed by gRPC code, as in google/rpc/code.proto. */
const HTTP_STATUSES = [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];

export const httpStatusOf = ({ code }: Status): number => HTTP_STATUSES[code] ?? 500;

const STATUS_TEXTS: Readonly<Record<number, string>> = {
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  409: "Conflict",
  429: "Too Many Requests",
  499: "Client Closed Request",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
  504: "Gateway Timeout",
};

/** The last line of a failed stream. It also has etcd 3.4's fields, without which APISIX's etcd library throws. */
export function streamErrorLine(status: Status): string {
  const [{ code, message }, httpCode] = [status, httpStatusOf(status)];
  const error = { code, message, grpc_code: code, http_code: httpCode, http_status: STATUS_TEXTS[httpCode] };
  return `${JSON.stringify({ error })}\n`;
}

/** Sends a complete response. */
export function sendBody(exchange: HttpExchange, httpStatus: number, contentType: string, text: string): void {
  const body = Buffer.from(text);
  exchange.respond(httpStatus, contentType, body.length);
  exchange.write(body);
  exchange.end();
}

/**
 * Sends etcd's error body. `error` is where etcd 3.5 put the text, and clients such as Patroni 4.0 read it only there.
 */
export function sendError(exchange: HttpExchange, status: Status, httpStatus = httpStatusOf(status)): void {
  sendBody(
    exchange,
    httpStatus,
    JSON_TYPE,
    JSON.stringify({ error: status.message, code: status.code, message: status.message }),
  );
}
