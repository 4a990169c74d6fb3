/** How a route is declared. Validation, `/openapi.json` and the reference page all derive from these declarations. */
import type { IncomingHttpHeaders } from "node:http";
import type { KeyRange, RheaClient } from "@rhea/client";
import type { Static, TObject, TProperties, TSchema } from "@sinclair/typebox";
import type { FastifyReply } from "fastify";
import type { Login } from "../auth/authenticator.js";
import type { Problem } from "./problem.js";

/** A request that has passed validation. */
export interface Call<Query = unknown, Body = unknown> {
  readonly kv: RheaClient;
  /** The `{key}` of the path; empty if it has none. */
  readonly key: Buffer;
  /** Strings have one character per byte. */
  readonly query: Query;
  readonly headers: IncomingHttpHeaders;
  readonly body: Body;
}

export interface Route<Query = unknown, Body = unknown> {
  /** The name in OpenAPI, metrics and the audit log. */
  readonly operation: string;
  readonly method: "GET" | "PUT" | "POST" | "PATCH" | "DELETE";
  /** May end in `/{key}`. */
  readonly path: string;
  readonly isWrite: boolean;
  readonly query?: TProperties;
  readonly body?: TSchema;
  /** The keys and ranges that the call names. */
  keys(call: Call<Query, Body>): readonly (Buffer | KeyRange)[];
  /** Resolves with the response's body. */
  handle(call: Call<Query, Body>, reply: FastifyReply): Promise<unknown>;
}

/** Gives a route's functions the types of its schemas. */
export function defineRoute<Query extends TProperties, Body extends TSchema>(
  route: Route<Static<TObject<Query>>, Static<Body>> & { readonly query?: Query; readonly body?: Body },
): Route {
  return route;
}

declare module "fastify" {
  interface FastifyContextConfig {
    /** Absent for `/openapi.json` and unknown paths. */
    readonly route?: Route;
  }
  /** What hooks can learn of a request. Each is undefined until the request has come that far. */
  interface FastifyRequest {
    login: Login | undefined;
    call: Call | undefined;
    /** Set before the `onSend` hooks of a failed request. */
    problem: Problem | undefined;
  }
}
