/** `GET /v1/login`: tells `rheactl login` where people log in. It needs no login, and has no secret. */
import type { FastifyInstance } from "fastify";
import type { Authenticator } from "./authenticator.js";

export function addLoginRoute(app: FastifyInstance, authenticator: Authenticator): void {
  app.get("/v1/login", { config: { isPublic: true } }, async () => ({
    issuers: authenticator.issuers().map(({ name, url, audience, clientId = audience, scopes }) => ({
      name,
      url,
      clientId,
      scopes,
    })),
  }));
}
