/** Endpoints, the region and server-side encryption, from flags and the standard AWS variables. */
import { isIP } from "node:net";
import type { PutObjectRequest, ServerSideEncryption } from "@aws-sdk/client-s3";
import { RheaError, bareHost } from "@rhea/common";

export type Variables = Readonly<Record<string, string | undefined>>;

export interface S3Settings {
  /** Defaults to AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, or AWS itself. */
  readonly s3Endpoint?: string | undefined;
  /** Defaults to AWS_REGION, AWS_DEFAULT_REGION, or us-east-1. */
  readonly s3Region?: string | undefined;
  /** `path` for HOST/BUCKET, or `virtual` for BUCKET.HOST. See {@link bucketUrl} for the default. */
  readonly s3AddressingStyle?: string | undefined;
  /** An HTTP proxy for S3 and STS. Defaults to HTTPS_PROXY or HTTP_PROXY, subject to NO_PROXY. */
  readonly s3Proxy?: string | undefined;
  /** The server-side encryption that uploads ask for. Defaults to `aws:kms` with a key id, and otherwise to none. */
  readonly s3Sse?: string | undefined;
  readonly s3SseKmsKeyId?: string | undefined;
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
    `S3 region: ${JSON.stringify(region)} given, expected a name such as eu-west-1`,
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

function checkChoice(flag: string, value: string | undefined, choices: readonly string[]): void {
  if (value === undefined || choices.includes(value)) return;
  throw new RheaError(
    "INVALID_CONFIG",
    `${flag}: ${JSON.stringify(value)} given, expected one of ${choices.join(", ")}`,
  );
}

/**
 * Has no final slash. The default is path style for a custom endpoint, and for names that AWS's wildcard certificate
 * does not cover.
 */
export function bucketUrl(bucket: string, settings: S3Settings): string {
  const { s3Endpoint, s3AddressingStyle, env = {} } = settings;
  checkChoice("--s3-addressing-style", s3AddressingStyle, ["path", "virtual"]);
  const endpoint = s3Endpoint === undefined ? customEndpoint(env, "S3") : parseHttpUrl(s3Endpoint, "--s3-endpoint");
  const url = endpoint ?? new URL(`https://${awsHost("s3", resolveRegion(settings))}`);
  const path = url.pathname.replace(/\/+$/, "");
  const style = s3AddressingStyle ?? (endpoint === undefined && /^[a-z\d-]+$/.test(bucket) ? "virtual" : "path");
  if (style === "path") return `${url.origin}${path}/${bucket}`;
  if (isIP(bareHost(url.hostname)) === 0 && /^[a-z\d.-]+$/.test(bucket))
    return `${url.protocol}//${bucket}.${url.host}${path}`;
  throw new RheaError(
    "INVALID_CONFIG",
    `virtual-hosted addressing needs a lower-case DNS name, which ${bucket}.${url.hostname} is not: use path style`,
  );
}

/** The parameters with which an upload asks for server-side encryption. Downloads need none. */
export function encryptionParameters({ s3Sse, s3SseKmsKeyId: keyId }: S3Settings): Partial<PutObjectRequest> {
  checkChoice("--s3-sse", s3Sse, ["AES256", "aws:kms", "aws:kms:dsse"]);
  const algorithm = s3Sse as ServerSideEncryption | undefined;
  if (keyId === undefined) return algorithm === undefined ? {} : { ServerSideEncryption: algorithm };
  if (s3Sse === "AES256")
    throw new RheaError("INVALID_CONFIG", "--s3-sse AES256 uses no KMS key: omit it, or --s3-sse-kms-key-id");
  if (/^[!-~]+$/.test(keyId)) return { ServerSideEncryption: algorithm ?? "aws:kms", SSEKMSKeyId: keyId };
  throw new RheaError(
    "INVALID_CONFIG",
    `--s3-sse-kms-key-id: ${JSON.stringify(keyId)} given, expected a key's id, alias or ARN`,
  );
}
