/** What the HTTP server needs from a way to log in. */
import type { IncomingMessage, RequestListener, Server, ServerOptions } from "node:http";
import type { RheaClient } from "@rhea/client";
import type { Net } from "@rhea/common";
import type { IssuerConfig } from "./issuer.js";

/** The caller of a request. */
export interface Login {
  /** Empty without TLS. */
  readonly user: string;
  /** `NAMESPACE/NAME`, for a login by token. */
  readonly serviceAccount?: string;
  /** The person, job or ServiceAccount that acts as the user, as history names it. */
  readonly author?: string;
  /** The Unix time at which the gateway saw this user replace a revoked one; 0 or absent if it did not. */
  readonly renamedAtMs?: number | undefined;
  /** A client with this user's rights, shared by the requests of the user and author. */
  readonly kv: RheaClient;
  /** The network of that client. */
  readonly net: Net;
}

export interface Authenticator {
  readonly scheme: "http" | "https";
  /** Makes the server, which does not listen yet. `options` has the limits for slow clients. */
  createServer(options: ServerOptions, listener: RequestListener): Server;
  /**
   * Called before the body is read, and again at each heartbeat of an open watch, which ends if this rejects or gives
   * another client. Rejects with a `Problem` or a RheaError.
   */
  authenticate(request: IncomingMessage): Promise<Login>;
  /**
   * For `/readyz`: rejects with the reason until the cluster has answered once. It must not reject for a later outage,
   * which would take all gateways out of service at once.
   */
  ready(): Promise<void>;
  issuers(): readonly IssuerConfig[];
  /** Closes the clients. */
  close(): Promise<void>;
}
