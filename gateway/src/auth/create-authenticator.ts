/** Chooses between plain text and TLS, and puts the parts of a login under TLS together. */
import type { IncomingMessage } from "node:http";
import { RheaError, flagName, type Logger } from "@rhea/common";
import { nodeClock, nodeScheduler } from "@rhea/common/env-node";
import { Problem } from "../http/problem.js";
import type { GatewayConfig } from "../process/config.js";
import type { Authenticator, Login } from "./authenticator.js";
import { unauthenticated } from "./bearer-token.js";
import { AUTH_CONFIG } from "./config.js";
import { HttpsListener } from "./https-listener.js";
import { LoginFiles } from "./login-files.js";
import { refuseForeignOrigin } from "./origin.js";
import { plainTextAuthenticator } from "./plain-text.js";
import { loginByToken, namedUser } from "./token-login.js";
import { tokenReviewer } from "./token-review.js";
import { TokenVerifier } from "./token-verifier.js";
import { Users, isNamed } from "./users.js";

/** Throws INVALID_CONFIG for incomplete settings and unusable files. */
export function createAuthenticator(config: GatewayConfig, logger: Logger): Authenticator {
  const given = (Object.keys(AUTH_CONFIG) as (keyof typeof AUTH_CONFIG)[]).filter((key) => config[key] !== undefined);
  if (given.length === 0) return plainTextAuthenticator(config);
  const need = <Key extends keyof GatewayConfig>(key: Key): NonNullable<GatewayConfig[Key]> => {
    const value = config[key];
    if (value !== undefined && value !== "") return value;
    throw new RheaError("INVALID_CONFIG", `${flagName(key)} is required with ${given.map(flagName).join(", ")}`);
  };
  const isGiven = (prefix: string) => given.some((key) => key.startsWith(prefix));
  const files = { caFile: need("tls.caFile"), certFile: need("tls.certFile"), keyFile: need("tls.keyFile") };
  const extra = isGiven("tls.extra")
    ? { ...files, certFile: need("tls.extraCertFile"), keyFile: need("tls.extraKeyFile") }
    : undefined;
  const tokens = isGiven("tokenReview.")
    ? new TokenVerifier(
        need("tokenReview.audience"),
        tokenReviewer(config["tokenReview.url"], config["tokenReview.credentialsDir"]),
        { clock: nodeClock, scheduler: nodeScheduler, logger },
      )
    : undefined;
  const { pd, stores, timeoutMs } = config;
  const clusterId = need("clusterId");
  const logins = new LoginFiles(need("usersDir"), logger);
  const listener = new HttpsListener(files, extra, { clusterId, logger, loginCas: () => logins.loginCas });
  const users = new Users(need("usersDir"), logins, { pd, stores, timeoutMs, clusterId }, logger);
  return tlsAuthenticator(listener, users, tokens);
}

function tlsAuthenticator(listener: HttpsListener, users: Users, tokens: TokenVerifier | undefined): Authenticator {
  // A token takes precedence: behind a proxy, the certificate is the proxy's.
  const authenticate = async (request: IncomingMessage): Promise<Login> => {
    if (request.headers.authorization !== undefined) return loginByToken(request, users, tokens);
    const peer = listener.peerOf(request);
    if (peer === undefined) {
      const kinds = [
        ...(tokens ? [`a ServiceAccount token for the audience ${tokens.audience}`] : []),
        ...(users.files.issuers.length > 0 ? ["an issuer's token"] : []),
      ];
      const orToken = kinds.length === 0 ? "" : `, or "Authorization: Bearer" with ${kinds.join(" or ")}`;
      throw unauthenticated(`the request has no credentials: send a user's client certificate${orToken}`);
    }
    refuseForeignOrigin(request.headers, "https"); // a browser sends its certificate for any page
    const named = namedUser(request);
    if (named !== undefined && !isNamed(peer.user, named))
      throw new Problem("PERMISSION_DENIED", `the certificate is for ${peer.user}, but the request names another user`);
    if (peer.person !== undefined) return users.loginAsSubject(peer.person, peer.user);
    return users.loginByCertificate(peer.user, peer.notBeforeMs);
  };
  return {
    scheme: "https",
    createServer: (options, onRequest) => listener.createServer(options, onRequest),
    authenticate,
    issuers: () => users.files.issuers.map(({ config }) => config),
    ready: () => users.ready(),
    close: () => users.close(),
  };
}
