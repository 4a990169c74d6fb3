/**
 * Chooses among the SDK's credential providers: explicit keys, else a web identity, else a container endpoint. The
 * SDK's default chain would go on to instance metadata, and give a pod without credentials the role of its node.
 *
 * Each refresh makes a new provider, because a provider caches refusals and does not trim a token file. The S3 client
 * caches the credentials until five minutes before they expire.
 */
import { setTimeout } from "node:timers/promises";
import { RheaError } from "@rhea/common";
import { readTextFile } from "@rhea/common/env-node";
import { clientConfig } from "./client-config.js";
import { IDLE_TIMEOUT_MS, type HttpOptions } from "./http.js";
import { loadSdk } from "./load-sdk.js";
import { isTransientStatus, parseFailure } from "./response-errors.js";
import { RetryableRefusal } from "./retries.js";
import { parseHttpUrl, stsUrl, variable, type S3Settings, type Variables } from "./settings.js";

interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expiration?: Date;
}

type Options = HttpOptions & Pick<S3Settings, "s3Proxy">;
type CredentialsSource = () => Promise<Credentials>;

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

/** Quotes neither the response nor the parser's message, which could contain a secret. */
function malformed(source: string): RheaError {
  return new RheaError("INVALID_CONFIG", `the response of ${source} lacks the keys, the token or the expiration`);
}

function stsError(thrown: unknown, source: string): RheaError {
  if (thrown instanceof RheaError) return thrown;
  const failure = parseFailure(thrown);
  if (failure === undefined || failure.status < 300) return malformed(source);
  const message = `${source} gave no credentials (${failure.summary})`;
  // STS also answers this when it could not fetch the identity provider's keys in time.
  if (failure.code === "InvalidIdentityToken") return new RetryableRefusal("PERMISSION_DENIED", message);
  return new RheaError(failure.isTransient ? "UNAVAILABLE" : "PERMISSION_DENIED", message);
}

/** The SDK reports the cause only in its message. */
function containerError(thrown: unknown, source: string): RheaError {
  const { message } = RheaError.from(thrown);
  if (thrown instanceof SyntaxError || /required format|RFC-?3339/.test(message)) return malformed(source);
  const status = /status: (\d+)/.exec(message)?.[1];
  const isRefused = status !== undefined && !isTransientStatus(Number(status));
  const code = isRefused ? "PERMISSION_DENIED" : message.includes("certificate") ? "INVALID_CONFIG" : "UNAVAILABLE";
  return new RheaError(code, `${source} gave no credentials (${message})`);
}

/** The container provider takes no signal, and its timeout does not cover the response's body. */
async function within<T>(timeoutMs: number, signal: AbortSignal | undefined, result: Promise<T>): Promise<T> {
  const first = await Promise.race([result, setTimeout(timeoutMs, undefined, { signal, ref: false })]);
  if (first === undefined) throw new RheaError("UNAVAILABLE", `stalled for ${timeoutMs} ms`);
  return first;
}

function webIdentitySource(env: Variables, region: string, options: Options): CredentialsSource | undefined {
  const identity = variablePair(env, "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE");
  if (identity === undefined) return undefined;
  const [role, tokenFile] = identity;
  const url = stsUrl(env, region);
  const config = clientConfig(url, { ...options, env });
  const source = `STS at ${url.origin} for role ${role}`;
  return async () => {
    const provider = (await loadSdk()).fromWebToken({
      roleArn: role,
      roleSessionName: variable(env, "AWS_ROLE_SESSION_NAME") ?? "rhea-backup",
      // Read each time, because the kubelet rotates the token.
      webIdentityToken: readTextFile(tokenFile).trim(),
      clientConfig: config,
    });
    const credentials = await provider().catch((thrown: unknown) => Promise.reject(stsError(thrown, source)));
    if (credentials.expiration === undefined) throw malformed(source);
    return credentials;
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
    const { signal, idleTimeoutMs: timeout = IDLE_TIMEOUT_MS } = options;
    // Empty strings keep the SDK from falling back to the process's variables.
    const provider = (await loadSdk()).fromHttp({
      awsContainerCredentialsFullUri: url.href,
      awsContainerCredentialsRelativeUri: "",
      awsContainerAuthorizationToken: headerValue(token ?? "", "the container authorization token"),
      awsContainerAuthorizationTokenFile: "",
      maxRetries: 0,
      timeout,
    });
    return within(timeout, signal, provider()).catch((thrown: unknown) =>
      Promise.reject(containerError(thrown, source)),
    );
  };
}

/** If a refresh fails, the previous credentials are used until they expire. */
function withFallback(source: CredentialsSource): CredentialsSource {
  let previous: Credentials | undefined;
  return async () => {
    try {
      return (previous = await source());
    } catch (error) {
      if (previous?.expiration && Date.now() < previous.expiration.getTime()) return previous;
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
  if (source) return withFallback(source);
  throw new RheaError(
    "INVALID_CONFIG",
    `no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE, or ${CONTAINER_URI}; AWS profiles and instance metadata are not used`,
  );
}
