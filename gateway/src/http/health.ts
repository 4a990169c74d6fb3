/** Health checks on the API's port, for load balancers that can probe no other. */
import type { FastifyInstance } from "fastify";

/** Anyone may ask, so the reason for being unready, which can name users and addresses, stays on the status port. */
export function addHealthChecks(app: FastifyInstance, isReady: () => Promise<boolean>): void {
  const config = { isHealthCheck: true };
  app.get("/healthz", { config }, async () => "ok\n");
  app.get("/readyz", { config }, async (_request, reply) => {
    if (await isReady()) return "ok\n";
    reply.code(503);
    return "not ready: /readyz on the status port says why\n";
  });
}
