/** The OpenAPI 3.1 document of the routes. */
import { LIMITS } from "@rhea/proto";
import { KindGuard, Type, type TProperties, type TSchema } from "@sinclair/typebox";
import { IDEMPOTENCY_HEADER } from "./idempotency.js";
import { PROBLEM, PROBLEM_TYPE } from "./problem.js";
import { isStream, mediaTypeOf, type Route, type RouteResponse } from "./route.js";

export const KEY_PARAMETER = Type.String({
  minLength: 1,
  description: `The rest of the path, percent-decoded: any 1 to ${LIMITS.keyBytes} bytes, including slashes.`,
});

const RETRY_AFTER = { "Retry-After": Type.Integer({ format: "int32", description: "Seconds to wait." }) };

/** The errors that any route can have. */
export const COMMON_RESPONSES: Readonly<Record<number, RouteResponse>> = {
  400: { description: "The request is malformed." },
  401: { description: "The token or certificate is missing or not accepted." },
  403: { description: "The user has no grant for this, or the Host or Origin is foreign." },
  404: { description: "There is no such path." },
  405: { description: "The path does not take this method." },
  408: { description: "The request arrived too slowly." },
  413: { description: "A value, body or transaction is too large." },
  415: { description: "The body is compressed." },
  422: {
    description:
      "A RheaData or the cluster refuses the request, or its Idempotency-Key belongs to another request or is too old.",
  },
  429: { description: "The user, gateway or store is overloaded. Nothing was changed.", headers: RETRY_AFTER },
  431: { description: "The URL and headers are too large." },
  500: { description: "A bug in Rhea." },
  501: { description: "The cluster must be upgraded first." },
  503: { description: "The cluster or gateway is unavailable. Nothing was changed.", headers: RETRY_AFTER },
  504: { description: "The write may or may not have been applied." },
  507: { description: "The stores' disks are full. Nothing was changed." },
};

const fieldOf = (schema: TSchema) => ({
  description: schema.description,
  required: !KindGuard.IsOptional(schema),
  schema,
});

const contentOf = (schema: TSchema) => ({
  [mediaTypeOf(schema)]: { schema: { ...schema, contentMediaType: undefined } },
});

const parametersOf = (place: string, schemas: TProperties = {}) =>
  Object.entries(schemas).map(([name, schema]) => ({ name, in: place, ...fieldOf(schema) }));

function mapValues<T>(record: Readonly<Record<string, T>>, map: (value: T, name: string) => unknown): object {
  return Object.fromEntries(Object.entries(record).map(([name, value]) => [name, map(value, name)]));
}

function responseOf({ description, headers, body }: RouteResponse, status: string) {
  const problem = { [PROBLEM_TYPE]: { schema: { $ref: "#/components/schemas/Problem" } } };
  return {
    description,
    headers: headers && mapValues(headers, fieldOf),
    content: Number(status) >= 400 ? problem : body && contentOf(body),
  };
}

function operationOf({ operation, isWrite, summary, retry, path, query, headers, body, responses }: Route) {
  return {
    operationId: operation,
    summary,
    description: `${isWrite ? "Retry without an Idempotency-Key" : "Retry"}: ${retry}`,
    parameters: [
      ...parametersOf("path", path.endsWith("{key}") ? { key: KEY_PARAMETER } : {}),
      ...parametersOf("query", query),
      ...parametersOf("header", { ...headers, ...(isWrite && IDEMPOTENCY_HEADER) }),
    ],
    requestBody: body && { required: !("contentMediaType" in body), content: contentOf(body) },
    responses: {
      ...mapValues(COMMON_RESPONSES, (_, status) => ({ $ref: `#/components/responses/${status}` })),
      ...mapValues(responses, responseOf),
    },
  };
}

function headOf(route: Route): object {
  return {
    ...operationOf(route),
    operationId: `${route.operation}Head`,
    summary: "As GET, without the body",
    responses: mapValues({ ...COMMON_RESPONSES, ...route.responses }, (response, status) => ({
      ...responseOf(response, status),
      content: undefined,
    })),
  };
}

/** Generators make an integer without a format 32 bits wide, so only one with a low maximum may lack it. */
function withIntegerFormats(node: unknown): unknown {
  if (Array.isArray(node)) return node.map(withIntegerFormats);
  if (typeof node !== "object" || node === null) return node;
  const fields = node as Readonly<Record<string, unknown>>;
  const isWide = fields["type"] === "integer" && !(Number(fields["maximum"]) < 2 ** 31);
  return { ...(isWide && { format: "int64" }), ...mapValues(fields, withIntegerFormats) };
}

export function openApiDocument(routes: readonly Route[], scheme: "http" | "https"): object {
  const paths: Record<string, Record<string, object>> = {};
  for (const route of routes) {
    const item = (paths[route.path] ??= {});
    item[route.method.toLowerCase()] = operationOf(route);
    if (route.method === "GET" && !isStream(route)) item["head"] = headOf(route);
  }
  return {
    openapi: "3.1.0",
    info: { title: "Rhea", version: "1", description: "The HTTP API of Rhea's native keys." },
    security: scheme === "https" ? [{ serviceAccount: [] }, { certificate: [] }] : [],
    paths: withIntegerFormats(paths),
    components: withIntegerFormats({
      schemas: { Problem: PROBLEM },
      responses: mapValues(COMMON_RESPONSES, responseOf),
      securitySchemes: { serviceAccount: { type: "http", scheme: "bearer" }, certificate: { type: "mutualTLS" } },
    }),
  };
}
