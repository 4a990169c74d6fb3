/** Puts the routes on Fastify. A request is authenticated, read, validated and handled, in that order. */
import { STATUS_CODES } from "node:http";
import { invariant } from "@rhea/common";
import { fastify, type FastifyInstance } from "fastify";
import type { Authenticator } from "../auth/authenticator.js";
import { Problem } from "./problem.js";
import type { Route } from "./route.js";
import { keyInPath, withoutKey } from "./url.js";

/** Hooks can be added to the result until its `ready` is called. */
export function createHttpServer(routes: readonly Route[], authenticator: Authenticator): FastifyInstance {
  const app = fastify({
    serverFactory: (listener) => authenticator.createServer({}, listener),
    rewriteUrl: ({ url = "" }) => withoutKey(url),
  });
  app.decorateRequest("login").decorateRequest("call").decorateRequest("problem");
  app.removeAllContentTypeParsers();
  app.addContentTypeParser("*", { parseAs: "buffer" }, (_request, body, done) => done(null, body));
  app.addHook("onRequest", async (request) => {
    request.login = await authenticator.authenticate(request.raw);
  });
  app.setErrorHandler((error, request, reply) => {
    request.problem = Problem.from(error, request.routeOptions.config.route?.isWrite);
    const { status, code, message: detail, maybeApplied, headers } = request.problem;
    reply.code(status).headers(headers).type("application/problem+json");
    return { title: STATUS_CODES[status], status, code, detail, maybeApplied };
  });
  for (const route of routes) {
    app.route({
      method: route.method,
      url: route.path,
      config: { route },
      handler(request, reply) {
        const { login, query, headers, body } = request;
        invariant(login !== undefined, "a request reached its handler without a login");
        request.call = { kv: login.kv, key: keyInPath(request.originalUrl), query, headers, body };
        return route.handle(request.call, reply);
      },
    });
  }
  return app;
}
