/** AWS credentials from environment variables: explicit keys, else a web identity, else a container endpoint. */
import { RheaError } from "@rhea/common";
import { readTextFile } from "@rhea/common/env-node";
import { proxyAgentFor, send, type HttpOptions, type HttpResponse } from "./http.js";
import { parseFailure } from "./response-errors.js";
import { parseHttpUrl, stsUrl, variable, type S3Settings, type Variables } from "./settings.js";
import { child, childText, parseXml } from "./xml.js";

interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

interface TemporaryCredentials {
  readonly credentials: Credentials;
  readonly expiresAtMs: number;
}

type Options = HttpOptions & Pick<S3Settings, "s3Proxy">;
type CredentialsSource = () => Promise<TemporaryCredentials>;

const REFRESH_MARGIN_MS = 5 * 60_000;
const CONTAINER_URI = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
/** Loopback, and the credential agents of ECS and EKS Pod Identity. */
const PLAIN_HTTP_HOSTS = /^(localhost|127(\.\d+){3}|\[::1\]|169\.254\.170\.23?|\[fd00:ec2::23\])$/;

function headerValue(value: string, source: string): string {
  if (/^[ -~]*$/.test(value)) return value;
  throw new RheaError("INVALID_CONFIG", `${source} contains a line break or a character that is not printable ASCII`);
}

/** Two variables that must be set together. */
function variablePair(env: Variables, first: string, second: string): [string, string] | undefined {
  const [a, b] = [variable(env, first), variable(env, second)];
  if (a !== undefined && b !== undefined) return [a, b];
  if (a === undefined && b === undefined) return undefined;
  const [set, unset] = a === undefined ? [second, first] : [first, second];
  throw new RheaError("INVALID_CONFIG", `${set} is set, but ${unset} is not: set both`);
}

function requireSuccess(response: HttpResponse, source: string): void {
  if (response.status === 200) return;
  const { isTransient, summary } = parseFailure(response);
  throw new RheaError(isTransient ? "UNAVAILABLE" : "PERMISSION_DENIED", `${source} gave no credentials (${summary})`);
}

function readCredentials(node: unknown, tokenField: string, source: string): TemporaryCredentials {
  const credentials = {
    accessKeyId: childText(node, "AccessKeyId").trim(),
    secretAccessKey: childText(node, "SecretAccessKey").trim(),
    sessionToken: childText(node, tokenField).trim(),
  };
  const expiresAtMs = Date.parse(childText(node, "Expiration").trim());
  if (!Object.values(credentials).includes("") && !Number.isNaN(expiresAtMs)) return { credentials, expiresAtMs };
  throw new RheaError("INVALID_CONFIG", `the response of ${source} lacks the keys, the token or the expiration`);
}

function webIdentitySource(env: Variables, region: string, options: Options): CredentialsSource | undefined {
  const identity = variablePair(env, "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE");
  if (identity === undefined) return undefined;
  const [role, tokenFile] = identity;
  const url = stsUrl(env, region);
  const agent = proxyAgentFor(url, { ...options, env });
  const source = `STS at ${url.origin} for role ${role}`;
  return async () => {
    const body = new URLSearchParams({
      Action: "AssumeRoleWithWebIdentity",
      Version: "2011-06-15",
      RoleArn: role,
      RoleSessionName: variable(env, "AWS_ROLE_SESSION_NAME") ?? "rhea-backup",
      // Read each time, because the kubelet rotates the token.
      WebIdentityToken: readTextFile(tokenFile).trim(),
    }).toString();
    const headers = { "content-type": "application/x-www-form-urlencoded" };
    const response = await send({ method: "POST", url, headers, body, agent }, options);
    requireSuccess(response, source);
    const path = ["AssumeRoleWithWebIdentityResponse", "AssumeRoleWithWebIdentityResult", "Credentials"];
    return readCredentials(child(parseXml(response.body), ...path), "SessionToken", source);
  };
}

function containerSource(env: Variables, options: HttpOptions): CredentialsSource | undefined {
  const uri = variable(env, CONTAINER_URI);
  if (uri === undefined) return undefined;
  const url = parseHttpUrl(uri, CONTAINER_URI);
  if (url.protocol === "http:" && !PLAIN_HTTP_HOSTS.test(url.hostname)) {
    throw new RheaError(
      "INVALID_CONFIG",
      `${CONTAINER_URI}: ${url.hostname} is neither loopback nor the ECS or EKS credentials agent: use https://`,
    );
  }
  const source = `the container credentials endpoint ${url.origin}`;
  return async () => {
    const file = variable(env, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const token = file === undefined ? variable(env, "AWS_CONTAINER_AUTHORIZATION_TOKEN") : readTextFile(file).trim();
    const headers =
      token === undefined ? {} : { authorization: headerValue(token, "the container authorization token") };
    const response = await send({ method: "GET", url, headers }, options);
    requireSuccess(response, source);
    let document: unknown;
    try {
      document = JSON.parse(response.body.toString());
    } catch {
      // The parser's message could quote a secret.
      throw new RheaError("INVALID_CONFIG", `the response of ${source} is not JSON`);
    }
    return readCredentials(document, "Token", source);
  };
}

/** Concurrent callers share one refresh. If it fails, the old credentials are used until they expire. */
function cached(source: CredentialsSource): () => Promise<Credentials> {
  let current: TemporaryCredentials | undefined;
  let refresh: Promise<TemporaryCredentials> | undefined;
  return async () => {
    if (current && Date.now() < current.expiresAtMs - REFRESH_MARGIN_MS) return current.credentials;
    try {
      current = await (refresh ??= source().finally(() => (refresh = undefined)));
      return current.credentials;
    } catch (error) {
      if (current && Date.now() < current.expiresAtMs) return current.credentials;
      throw error;
    }
  };
}

/**
 * Checks the variables at once (INVALID_CONFIG), and makes no request until the result is called. The caller retries.
 */
export function credentialsProvider(env: Variables, region: string, options: Options): () => Promise<Credentials> {
  const keys = variablePair(env, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY");
  if (keys) {
    const token = variable(env, "AWS_SESSION_TOKEN");
    const credentials = {
      accessKeyId: headerValue(keys[0], "AWS_ACCESS_KEY_ID"),
      secretAccessKey: keys[1],
      ...(token === undefined ? {} : { sessionToken: headerValue(token, "AWS_SESSION_TOKEN") }),
    };
    return async () => credentials;
  }
  const source = webIdentitySource(env, region, options) ?? containerSource(env, options);
  if (source) return cached(source);
  throw new RheaError(
    "INVALID_CONFIG",
    `no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE, or ${CONTAINER_URI}; AWS profiles and instance metadata are not used`,
  );
}
