/** Maps the Kubernetes API server's error responses to RheaErrors. */
import { RheaError, type ErrorCode } from "@rhea/common";

/** The parts of a `Status` object that are read. */
interface StatusBody {
  readonly code?: unknown;
  readonly reason?: unknown;
  readonly message?: unknown;
  readonly details?: { readonly retryAfterSeconds?: unknown } | null;
}

/**
 * Builds the error for a non-2xx response. `body` may be a Status object or any text; `what` names the request. The
 * error ends with the Status's whole message, which is all that tells some refusals apart.
 */
export function errorOfResponse(
  what: string,
  httpStatus: number,
  body: string,
  retryAfter: string | undefined,
): RheaError {
  return statusError(what, httpStatus, parseStatus(body), `HTTP ${httpStatus}: ${excerpt(body)}`, retryAfter);
}

/** Builds the error of an ERROR event of a watch, whose object is a Status. */
export function errorOfEvent(what: string, object: unknown): RheaError {
  const status = (typeof object === "object" && object !== null ? object : {}) as StatusBody;
  return statusError(
    what,
    typeof status.code === "number" ? status.code : 500,
    status,
    excerpt(JSON.stringify(object)),
  );
}

/** @param quoted the message where the status has none */
function statusError(what: string, httpStatus: number, status: StatusBody, quoted: string, retryAfter?: string) {
  const message = typeof status.message === "string" ? status.message : quoted;
  const reason = typeof status.reason === "string" ? status.reason : "";
  const waitMs = retryAfterMs(retryAfter, status);
  return new RheaError(codeOf(httpStatus, reason), `${what}: ${message}`, {
    details: { kube: { httpStatus, reason, message }, ...(waitMs === undefined ? {} : { retryAfterMs: waitMs }) },
  });
}

function codeOf(httpStatus: number, reason: string): ErrorCode {
  switch (httpStatus) {
    case 401:
    case 403:
      return "KUBE_FORBIDDEN";
    case 404:
      return "KUBE_NOT_FOUND";
    case 409:
      return reason === "AlreadyExists" ? "ALREADY_EXISTS" : "KUBE_CONFLICT";
    case 410:
      return "KUBE_API";
    case 429:
      return "SERVER_BUSY";
    default:
      return httpStatus >= 400 && httpStatus < 500 ? "KUBE_INVALID" : "KUBE_API";
  }
}

function retryAfterMs(header: string | undefined, status: StatusBody): number | undefined {
  // The API server sends whole seconds, never a date.
  const seconds = header === undefined ? status.details?.retryAfterSeconds : Number(header);
  return typeof seconds === "number" && Number.isFinite(seconds) && seconds >= 0 ? seconds * 1000 : undefined;
}

function parseStatus(body: string): StatusBody {
  try {
    const value: unknown = JSON.parse(body);
    return typeof value === "object" && value !== null ? value : {};
  } catch {
    return {}; // proxies answer with HTML or text; the caller quotes it
  }
}

/** Truncates a text for an error message. */
export function excerpt(text: string): string {
  const line = text.replace(/\s+/g, " ").trim();
  return line.length <= 120 ? line : `${line.slice(0, 120)}… (${text.length} characters)`;
}

/** Whether the requested resource version has been compacted: HTTP 410, or the equivalent ERROR event. */
export function isGone(error: unknown): boolean {
  const kube = error instanceof RheaError ? error.details.kube : undefined;
  return kube !== undefined && (kube.httpStatus === 410 || kube.reason === "Expired" || kube.reason === "Gone");
}

/** Whether the object does not exist. */
export function isKubeNotFound(error: unknown): boolean {
  return error instanceof RheaError && error.code === "KUBE_NOT_FOUND";
}

/** In a namespace that is being deleted nothing can be made any more. */
export function isNamespaceTerminating(thrown: unknown): boolean {
  const { code, message } = RheaError.from(thrown);
  return code === "KUBE_FORBIDDEN" && message.includes("is being terminated");
}

/** Whether a ResourceQuota has refused the object. */
export function isQuotaRefusal(message: string): boolean {
  return message.includes("exceeded quota");
}

/** What was requested, is used and is allowed, if a ResourceQuota has refused: each as `name=quantity,...`. */
export function quotaAmounts(message: string): string[] | undefined {
  return /exceeded quota: \S+, requested: (\S+), used: (\S+), limited: (\S+)$/.exec(message)?.slice(1);
}
