/** The API server's address, with the credentials and HTTP agent for requests to it. */
import type * as http from "node:http";
import { isIP } from "node:net";
import { bareHost } from "@rhea/common";
import { checkServerIdentity } from "@rhea/rpc";
import { defined } from "../defined.js";
import { credentialSource } from "./credentials.js";
import { loadContext } from "./kubeconfig.js";
import { createAgent, proxyFor } from "./proxy.js";

/** What one request needs. */
export interface KubeConnection {
  /** Authorization and impersonation headers. */
  readonly headers: Readonly<Record<string, string | string[]>>;
  /** Keep-alive agent with CA and client certificate. */
  readonly agent: http.Agent;
}

/** An API server and credentials for it. */
export interface KubeEndpoint {
  /** Base URL without a slash at the end. */
  readonly server: string;
  /** Name of the kubeconfig context, or `inClusterContext`. */
  readonly context: string;
  /** Namespace of the context, or of the pod's service account. Default `default`. */
  readonly namespace: string;
  /**
   * Returns the headers and agent for one request. Token files are reread each time, because projected tokens rotate.
   * After a 401, `refresh` also rereads the kubeconfig and reruns credential plugins.
   */
  connect(refresh?: boolean): Promise<KubeConnection>;
  close(): void;
}

/**
 * Finds the API server as kubectl does: `kubeconfig` (a path), else `$KUBECONFIG` (a list of paths, merged), else
 * `~/.kube/config`, else the service account of the pod. `context` defaults to the current one. Throws INVALID_CONFIG
 * when there is none, when a file cannot be read or when the context does not exist.
 */
export function loadKubeConfig(
  options: { readonly kubeconfig?: string; readonly context?: string } = {},
): KubeEndpoint {
  let context = loadContext(options.kubeconfig, options.context);
  const { server, name, namespace, isInCluster } = context;
  const url = new URL(server);
  // A pod's proxy is for traffic that leaves the cluster, and cannot reach a Service's address.
  const proxy = isInCluster ? undefined : proxyFor(url, context.cluster.text("proxy-url"), process.env);
  const closing = new AbortController();
  let credentials = credentialSource(context, closing.signal);
  let current: { readonly fingerprint: string; readonly agent: http.Agent } | undefined;
  let pending: Promise<KubeConnection> | undefined;

  async function connect(refresh: boolean): Promise<KubeConnection> {
    if (refresh) {
      const reloaded = isInCluster ? context : loadContext(options.kubeconfig, name);
      // The endpoint's server is fixed, and must never be sent credentials that are meant for another one.
      if (reloaded.server === server) context = reloaded;
      credentials = credentialSource(context, closing.signal);
    }
    const { headers, cert, key } = await credentials();
    const { cluster } = context;
    const host = cluster.text("tls-server-name") ?? bareHost(url.hostname);
    const rejectUnauthorized = cluster.flag("insecure-skip-tls-verify") ? false : undefined;
    const tls = defined({ cert, key, rejectUnauthorized, ca: cluster.pem("certificate-authority") });
    const fingerprint = JSON.stringify([host, tls]);
    if (current?.fingerprint !== fingerprint) {
      const agent = createAgent(url, proxy, {
        ...tls,
        servername: isIP(host) === 0 ? host : "",
        checkServerIdentity: (_host, certificate) => checkServerIdentity(host, certificate),
        // Go trusts every certificate in the file, not only roots.
        allowPartialTrustChain: tls.ca !== undefined,
      });
      // The old agent is not destroyed: requests on it may run; its idle connections are closed by the server.
      current = { fingerprint, agent };
    }
    return { headers, agent: current.agent };
  }

  return {
    server,
    context: name,
    namespace,
    // Concurrent calls share one login.
    connect: (refresh = false) => (pending ??= connect(refresh).finally(() => (pending = undefined))),
    close() {
      closing.abort();
      current?.agent.destroy();
    },
  };
}
