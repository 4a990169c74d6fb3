/** The gateway's only call to Kubernetes. */
import { readFile } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { RheaError, joinAddress } from "@rhea/common";

const POD_CREDENTIALS = "/var/run/secrets/kubernetes.io/serviceaccount";
const TIMEOUT_MS = 3_000;
const IDLE_MS = 30_000;

/** The fields of Kubernetes' TokenReviewStatus that matter here. */
export interface ReviewStatus {
  readonly authenticated?: boolean;
  readonly audiences?: readonly string[];
  readonly user?: { readonly username?: string };
  readonly error?: string;
}

/**
 * Rejects if the API server gives no verdict. A refused token must resolve, because the verifier takes a rejection for
 * an outage, during which recently accepted tokens stay valid.
 */
export type TokenReviewer = (token: string, audience: string) => Promise<ReviewStatus>;

/**
 * Throws INVALID_CONFIG without an https URL. The credentials are read for each call, because the kubelet renews them.
 */
export function tokenReviewer(server = serverOfPod(), credentialsDir = POD_CREDENTIALS): TokenReviewer {
  if (!server.startsWith("https://") || !URL.canParse(server))
    throw new RheaError("INVALID_CONFIG", `tokenReview.url is "${server}": expected the API server's https URL`);
  const url = `${server.replace(/\/$/, "")}/apis/authentication.k8s.io/v1/tokenreviews`;
  const agent = new Agent({ keepAlive: true, timeout: IDLE_MS });
  const read = (file: string) => readFile(join(credentialsDir, file), "utf8");
  return async (token, audience) => {
    const [ca, ownToken] = await Promise.all([read("ca.crt"), read("token")]);
    const headers = { authorization: `Bearer ${ownToken.trim()}`, "content-type": "application/json" };
    const review = {
      apiVersion: "authentication.k8s.io/v1",
      kind: "TokenReview",
      spec: { token, audiences: [audience] },
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url, { method: "POST", agent, ca, headers, signal: AbortSignal.timeout(TIMEOUT_MS) }, resolve)
        .on("error", (error) =>
          reject(
            error.name === "AbortError"
              ? new RheaError("DEADLINE_EXCEEDED", `no answer within ${TIMEOUT_MS} ms`)
              : error,
          ),
        )
        .end(JSON.stringify(review));
    });
    const body = await text(response);
    const { statusCode = 0 } = response;
    if (statusCode === 200 || statusCode === 201) return (JSON.parse(body) as { status?: ReviewStatus }).status ?? {};
    const advice = statusCode === 403 ? ": let the gateway's ServiceAccount create TokenReviews" : "";
    throw new RheaError("KUBE_API", `it answered with status ${statusCode}${advice}`);
  };
}

function serverOfPod(): string {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port = "443" } = process.env;
  return host === undefined ? "" : `https://${joinAddress(host, port)}`;
}
