/**
 * Turns the SDK's errors into errors that name the cause. The error's code decides whether the request is retried.
 * Retention and `createObject` treat PERMISSION_DENIED and OPERATION_REFUSED as the refusal of a write-once bucket.
 */
import { RheaError, type ErrorCode } from "@rhea/common";
import type { BufferedResponse } from "./http.js";

/** S3's limit on the age of a signature. */
const MAX_SKEW_MS = 15 * 60_000;
const THROTTLED = ["SlowDown", "Throttling", "ThrottlingException", "RequestLimitExceeded"];
const TRANSIENT = [
  "RequestTimeout",
  "IncompleteBody",
  "BadDigest",
  "OperationAborted",
  "ConditionalRequestConflict",
  "IDPCommunicationError",
];
const KNOWN = new Map<string, [ErrorCode, string]>([
  ["NoSuchBucket", ["NOT_FOUND", "the bucket does not exist: create it, or check its name and the endpoint"]],
  ["InvalidAccessKeyId", ["PERMISSION_DENIED", "wrong credentials: check AWS_ACCESS_KEY_ID and the endpoint"]],
  ["SignatureDoesNotMatch", ["PERMISSION_DENIED", "wrong credentials: check AWS_SECRET_ACCESS_KEY"]],
  ["InvalidToken", ["PERMISSION_DENIED", "wrong credentials: check AWS_SESSION_TOKEN"]],
  ["PreconditionFailed", ["OPERATION_REFUSED", "the object exists, and the bucket forbids overwriting it"]],
  ["ExpiredToken", ["PERMISSION_DENIED", "the credentials have expired: renew them"]],
]);

/** What the SDK adds to an error that a response caused. */
interface ResponseError extends Error {
  readonly $response?: BufferedResponse;
  readonly Code?: string;
  readonly Region?: string;
}

interface Failure {
  readonly status: number;
  readonly response: BufferedResponse;
  /** The service's error code, or empty. */
  readonly code: string;
  /** The bucket's region, or empty. */
  readonly region: string;
  /** The status, code and message on one line. */
  readonly summary: string;
  readonly isThrottled: boolean;
  readonly isTransient: boolean;
}

export function isTransientStatus(status: number): boolean {
  return status === 408 || status === 429 || (status >= 500 && status !== 501);
}

/** Undefined if the call failed without a response. */
export function parseFailure(thrown: unknown): Failure | undefined {
  const { $response: response, Code: code = "", Region: region = "", message } = thrown as ResponseError;
  if (response === undefined) return undefined;
  const { statusCode: status, headers, bytes } = response;
  const detail = code === "" ? bytes.toString("utf8", 0, 120) : `${code}: ${message}`;
  const isThrottled = status === 429 || THROTTLED.includes(code);
  return {
    code,
    status,
    response,
    region: headers["x-amz-bucket-region"] ?? region,
    summary: `HTTP ${status} ${detail.replace(/[\s\p{Cc}]+/gu, " ").slice(0, 500)}`.trim(),
    isThrottled,
    isTransient: isThrottled || isTransientStatus(status) || TRANSIENT.includes(code),
  };
}

/** For `catch`: returns a failure that a retry would not change, and throws anything else again. */
export function finalFailure(thrown: unknown): Failure {
  const failure = parseFailure(thrown);
  if (failure === undefined || failure.isTransient || failure.status < 300) throw thrown;
  return failure;
}

/**
 * `region` is the one the request was signed for, and `permission` the IAM action that it needs. The agent serves
 * `details.summary` without authentication, so it must not quote the server's message, which may name buckets or roles.
 */
export function s3Error(thrown: unknown, region: string, permission: string): RheaError {
  const failure = parseFailure(thrown);
  if (failure === undefined) return RheaError.from(thrown);
  const { statusCode: status, headers, bytes } = failure.response;
  if (bytes.includes("<ListBucketResult")) return new RheaError("UNAVAILABLE", "the listing is truncated or malformed");
  const error = (code: ErrorCode, cause: string) =>
    new RheaError(code, `${cause} (${failure.summary})`, { details: { summary: `S3: ${cause}` } });
  if (failure.isThrottled) return error("SERVER_BUSY", "the server is throttling requests");
  if (failure.isTransient) return error("UNAVAILABLE", "the server failed");
  const isSkewed = Math.abs(Date.parse(headers["date"] ?? "") - Date.now()) > MAX_SKEW_MS;
  if (failure.code === "RequestTimeTooSkewed" || (status === 403 && isSkewed)) {
    const times = `it is ${new Date().toUTCString()} here and ${headers["date"] ?? "another time"} on the server`;
    return error("INVALID_CONFIG", `clock skew: ${times}: synchronize the clocks`);
  }
  const known = KNOWN.get(failure.code);
  if (known) return error(...known);
  if (status === 413 || failure.code === "EntityTooLarge")
    return error(
      "INVALID_CONFIG",
      "the server or a proxy limits the size of uploads: raise that limit (client_max_body_size in nginx)",
    );
  if (status === 401 || status === 403)
    return error("PERMISSION_DENIED", `access denied: the bucket must exist, and the credentials need ${permission}`);
  if (/^[\w-]+$/.test(failure.region) && failure.region !== region) {
    return error("INVALID_CONFIG", `wrong region ${region}: use --s3-region ${failure.region}, or set AWS_REGION`);
  }
  if (status >= 300 && status < 400)
    return error("INVALID_CONFIG", "the server redirects: check the endpoint and region");
  if (failure.code === "") return error("INVALID_CONFIG", "the response is not from an S3 API: check the endpoint");
  return error("OPERATION_REFUSED", "the server refused the request");
}
