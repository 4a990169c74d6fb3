import type { S3ClientConfig } from "@aws-sdk/client-s3";
import { requestHandler, type HttpOptions } from "./http.js";
import type { S3Settings } from "./settings.js";

/**
 * What the clients of S3 and STS share. The SDK would take settings that are missing here from the process's variables
 * and `~/.aws/config`, which are meant for other programs. Throws INVALID_CONFIG.
 */
export function clientConfig(endpoint: URL, options: HttpOptions & S3Settings) {
  return {
    endpoint: endpoint.href,
    // Required, but unused: the endpoint is given, STS is called unsigned, and S3 has its own signing region.
    region: "us-east-1",
    requestHandler: requestHandler(endpoint, options),
    // The mode "auto" would query instance metadata.
    defaultsMode: "standard",
    // `withRetries` retries instead, also after a damaged upload, a truncated listing or a failed login.
    maxAttempts: 1,
    retryMode: "standard",
    authSchemePreference: [],
    useFipsEndpoint: false,
    useDualstackEndpoint: false,
    userAgentAppId: "rhea",
  } satisfies S3ClientConfig;
}
