/** Without TLS nobody logs in, so the gateway keeps out other machines, and web pages in a browser on this one. */
import { createServer, type IncomingMessage } from "node:http";
import { connect } from "@rhea/client/env-node";
import { RheaError } from "@rhea/common";
import { grpcNet } from "@rhea/rpc";
import { Problem } from "../http/problem.js";
import type { GatewayConfig } from "../process/config.js";
import type { Authenticator, Login } from "./authenticator.js";
import { refuseForeignOrigin } from "./origin.js";

const LOOPBACK = /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?$/i;

/** Prevents DNS rebinding, by which a web page reaches a loopback port under its own host name. */
function refuseForeign({ headers }: IncomingMessage, allowsAnyHost: boolean): void {
  const { host = "" } = headers;
  if (!allowsAnyHost && !LOOPBACK.test(host))
    throw new Problem("PERMISSION_DENIED", `the Host "${host}" is refused without TLS: use localhost or 127.0.0.1`);
  refuseForeignOrigin(headers, "http");
}

/** Throws INVALID_CONFIG for an address that is not loopback, unless `insecure` is set. */
export function plainTextAuthenticator(config: GatewayConfig): Authenticator {
  const { address, insecure, pd, stores, clusterId, timeoutMs } = config;
  if (!insecure && !LOOPBACK.test(address)) {
    const advice = "set the TLS files, listen on 127.0.0.1, or pass --insecure";
    throw new RheaError("INVALID_CONFIG", `without TLS, anyone who can reach ${address} has full access: ${advice}`);
  }
  // All requests must get the same client: a watch ends if a later login gives another one.
  let connecting: Promise<Login> | undefined;
  const net = grpcNet();
  const login = (): Promise<Login> =>
    (connecting ??= connect({ pd, stores, clusterId, timeoutMs, credentialsDir: false }, { net }).then(
      (kv) => ({ user: "", kv, net }),
      (error: unknown) => {
        connecting = undefined;
        throw error;
      },
    ));
  return {
    scheme: "http",
    createServer,
    async authenticate(request) {
      refuseForeign(request, insecure);
      return login();
    },
    async ready() {
      await login();
    },
    issuers: () => [],
    async close() {
      const connected = await connecting?.catch(() => undefined); // its callers have had the error
      await connected?.kv.close();
    },
  };
}
