/**
 * Starts and stops the parts of a gateway.
 *
 * The parts close in reverse order. Requests drain first, while the status port still reports that the gateway is not
 * ready. The audit log is flushed after the HTTP server has closed, and the cluster's clients close last.
 */
import type { Server } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { RheaError, withClosers, type Logger } from "@rhea/common";
import { listenOn, openAuditLog } from "@rhea/common/env-node";
import { startStatusServer } from "@rhea/rpc";
import { createAuthenticator } from "../auth/create-authenticator.js";
import { addLoginRoute } from "../auth/login-route.js";
import { addBatchRoute } from "../batch/batch-route.js";
import { auditCall, auditProblems, auditedRoutes } from "../http/audit.js";
import { Exchanges } from "../http/exchange.js";
import { addHealthChecks } from "../http/health.js";
import { createHttpServer, logIfInternal } from "../http/server.js";
import { addUpgrades } from "../native/upgrades.js";
import { ROUTES } from "../routes/index.js";
import { Watches } from "../watches/watches.js";
import type { GatewayConfig } from "./config.js";
import { createMetrics } from "./metrics.js";
import { readiness, statusPages } from "./status-pages.js";

export interface Gateway {
  readonly url: string;
  readonly statusAddress: string;
  /** Finishes the requests in progress, and ends watches. */
  close(): Promise<void>;
}

/** Listens, whether or not the cluster is up. Throws INVALID_CONFIG, and UNAVAILABLE if an address is taken. */
export async function startGateway(config: GatewayConfig, logger: Logger): Promise<Gateway> {
  if (config.pd.length + config.stores.length === 0)
    throw new RheaError("INVALID_CONFIG", "the gateway needs the cluster's address: pass --pd HOST:PORT");
  const authenticator = createAuthenticator(config, logger);

  return withClosers(async (closers) => {
    const exchanges = new Exchanges(config, closers.keep(authenticator));
    const audit = openAuditLog(config, { server: config.name, logger });
    closers.add(() => audit?.flush());
    const app = createHttpServer(audit === undefined ? ROUTES : auditedRoutes(ROUTES, audit), exchanges, logger);
    const watches = new Watches(config, (user, bytes) => exchanges.count(user, bytes));
    app.decorate("watches", watches);
    addHealthChecks(app, async () => (await readiness(exchanges)).status === 200);
    addLoginRoute(app, authenticator);
    addUpgrades(app.server, { exchanges, connections: app.connections, audit });
    if (audit !== undefined) app.addHook("onSend", auditProblems(audit));
    const metrics = createMetrics(exchanges, watches, audit?.counts);
    app.addHook("onResponse", metrics.onResponse);
    addBatchRoute(
      app,
      ROUTES,
      exchanges,
      ({ route, call, problem, status, message, reply, fields }, { login, socket }) => {
        if (audit !== undefined)
          auditCall(
            audit,
            route,
            { call, problem, login, socket, originalUrl: message.target },
            / etag:(\S+)/.exec(fields)?.[1],
          );
        logIfInternal(logger, route, problem);
        metrics.onCall(route?.operation ?? "other", status, reply.elapsedTime);
      },
    );
    await closers.keep(app).ready();
    const routes = statusPages(exchanges, metrics.registry);
    const status = closers.keep(await startStatusServer({ address: config.statusAddress, routes }));
    const address = await listenOn(app.server, config.address, "the HTTP API");
    closers.add(() => drain(app.server, exchanges));
    return { url: `${authenticator.scheme}://${address}`, statusAddress: status.address, close: () => closers.close() };
  });
}

async function drain(server: Server, exchanges: Exchanges): Promise<void> {
  const { drainDelayMs, timeoutMs } = exchanges.config;
  exchanges.phase = "draining";
  await sleep(drainDelayMs);
  const closed = new Promise((resolve) => server.close(resolve));
  exchanges.stop();
  await Promise.race([closed, sleep(timeoutMs, undefined, { ref: false })]);
}
