/** Starts and stops the parts of a gateway. */
import { setTimeout as sleep } from "node:timers/promises";
import { RheaError, type Logger } from "@rhea/common";
import { listenOn } from "@rhea/common/env-node";
import { startStatusServer } from "@rhea/rpc";
import { plainTextAuthenticator } from "../auth/plain-text.js";
import { createHttpServer } from "../http/server.js";
import { KEY_ROUTES } from "../routes/keys.js";
import type { GatewayConfig } from "./config.js";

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
  const authenticator = plainTextAuthenticator(config);

  const app = createHttpServer(KEY_ROUTES, authenticator);

  await app.ready();
  const url = `${authenticator.scheme}://${await listenOn(app.server, config.address, "the HTTP API")}`;
  const ok = { status: 200, body: "ok\n" };
  const routes = { "/livez": () => ok, "/readyz": () => authenticator.ready().then(() => ok) };
  const status = await startStatusServer({ address: config.statusAddress, routes });
  logger.log("info", "serves the HTTP API", { url });
  return {
    url,
    statusAddress: status.address,
    async close() {
      await sleep(config.drainDelayMs);
      await new Promise((resolve) => app.server.close(resolve));
      await Promise.all([authenticator.close(), status.close()]);
    },
  };
}
