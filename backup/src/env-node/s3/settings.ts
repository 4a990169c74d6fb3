/** Endpoints and the region, from flags and the standard AWS variables. */
import { RheaError, invisibleHint } from "@rhea/common";

export type Variables = Readonly<Record<string, string | undefined>>;

export interface S3Settings {
  /** Defaults to AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, or AWS itself. */
  readonly s3Endpoint?: string | undefined;
  /** Defaults to AWS_REGION, AWS_DEFAULT_REGION, or us-east-1. */
  readonly s3Region?: string | undefined;
  /** Environment variables. Defaults to none, not to those of the process. */
  readonly env?: Variables;
}

/** Trimmed, because a Secret made from a file often ends with a newline. An empty variable counts as unset. */
export function variable(env: Variables, name: string): string | undefined {
  const value = env[name]?.trim();
  return value === "" ? undefined : value;
}

/** Throws INVALID_CONFIG, without quoting `text`, which may contain a password. */
export function parseHttpUrl(text: string, source: string): URL {
  const url = /^https?:\/\//i.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  if (url && url.username + url.password + url.search + url.hash === "") return url;
  throw new RheaError(
    "INVALID_CONFIG",
    `${source}: expected https://HOST[:PORT] or http://HOST[:PORT], without credentials or a query`,
  );
}

export function resolveRegion({ s3Region, env = {} }: S3Settings): string {
  const region = s3Region ?? variable(env, "AWS_REGION") ?? variable(env, "AWS_DEFAULT_REGION") ?? "us-east-1";
  if (/^[\w-]+$/.test(region)) return region;
  throw new RheaError(
    "INVALID_CONFIG",
    `S3 region: ${JSON.stringify(region)} given, expected a name such as eu-west-1${invisibleHint(region)}`,
  );
}

function customEndpoint(env: Variables, service: "S3" | "STS"): URL | undefined {
  for (const name of [`AWS_ENDPOINT_URL_${service}`, "AWS_ENDPOINT_URL"]) {
    const value = variable(env, name);
    if (value !== undefined) return parseHttpUrl(value, name);
  }
  return undefined;
}

function awsHost(service: string, region: string): string {
  return `${service}.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
}

export function stsUrl(env: Variables, region: string): URL {
  return customEndpoint(env, "STS") ?? new URL(`https://${awsHost("sts", region)}`);
}

/** Has no final slash. Path style for a custom endpoint, and for names that AWS's wildcard certificate does not cover. */
export function bucketUrl(bucket: string, settings: S3Settings): string {
  const { s3Endpoint, env = {} } = settings;
  const endpoint = s3Endpoint === undefined ? customEndpoint(env, "S3") : parseHttpUrl(s3Endpoint, "--s3-endpoint");
  if (endpoint) return `${endpoint.origin}${endpoint.pathname.replace(/\/+$/, "")}/${bucket}`;
  const host = awsHost("s3", resolveRegion(settings));
  return /^[a-z\d-]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`;
}
