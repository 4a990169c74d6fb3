/** Maps etcd's statuses to audit outcomes. */
import type { AuditResult } from "@rhea/common";
import type { Status } from "../call.js";
import { CODE, ERRORS, isOneOf } from "../status.js";

/** Only these may be logged, because other texts can name keys. */
const CONSTANT_TEXTS = new Set(Object.values(ERRORS).map(({ message }) => message));
/**
 * Errors that count as denials whatever their gRPC code. The Lock service, for example, reports the first as UNKNOWN.
 */
const DENIALS = [
  ERRORS.permissionDenied,
  ERRORS.authFailed,
  ERRORS.noPassword,
  ERRORS.userEmpty,
  ERRORS.foreignCertificate,
];
/** A call that ends with one of these codes may have taken effect, unless its error is in `WITHOUT_EFFECT`. */
const INTERRUPTED: readonly number[] = [CODE.cancelled, CODE.deadlineExceeded, CODE.internal, CODE.unavailable];
const WITHOUT_EFFECT = [ERRORS.malformed, ERRORS.restoring, ERRORS.fenced, ERRORS.replacing, ERRORS.following];
/** Matches the calls that take no user name. For them, "user not found" refers to the caller. */
const NAMES_NO_USER = /^(?!.*\/User(?!List|Add))/;
const CODE_NAMES = new Map<number, string>(
  Object.entries(CODE).map(([name, code]) => [code, name.replace(/[A-Z]/g, "_$&").toUpperCase()]),
);

/** Undefined for a call that was shed under overload. */
export function resultOf(path: string, status: Status): AuditResult | undefined {
  const { code, message } = status;
  if (code === CODE.ok) return { outcome: "ok" };
  if (isOneOf(status, ERRORS.tooManyRequests)) return undefined;
  return {
    outcome: outcomeOf(path, status),
    code: CODE_NAMES.get(code),
    reason: CONSTANT_TEXTS.has(message) ? message : undefined,
  };
}

function outcomeOf(path: string, status: Status): AuditResult["outcome"] {
  const { code } = status;
  if (code === CODE.permissionDenied || code === CODE.unauthenticated || isOneOf(status, ...DENIALS)) return "denied";
  if (isOneOf(status, ERRORS.userNotFound) && NAMES_NO_USER.test(path)) return "denied";
  if (isOneOf(status, ERRORS.responseTooLarge)) return "unknown";
  return INTERRUPTED.includes(code) && !isOneOf(status, ...WITHOUT_EFFECT) ? "unknown" : "failed";
}
