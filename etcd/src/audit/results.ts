/** Maps etcd's statuses to audit outcomes. Errors are compared by text, because a forwarded call keeps only that. */
import type { AuditResult } from "@rhea/common";
import type { Status } from "../call.js";
import { CODE, ERRORS } from "../status.js";

const textsOf = (...errors: Status[]): ReadonlySet<string> => new Set(errors.map(({ message }) => message));

const CONSTANT_TEXTS = textsOf(...Object.values(ERRORS));
/**
 * Errors that count as denials whatever their gRPC code. The Lock service, for example, reports the first as UNKNOWN.
 */
const DENIALS = textsOf(
  ERRORS.permissionDenied,
  ERRORS.authFailed,
  ERRORS.noPassword,
  ERRORS.userEmpty,
  ERRORS.foreignCertificate,
);
/** A call that ends with one of these codes may have taken effect, unless its error is in `WITHOUT_EFFECT`. */
const INTERRUPTED: readonly number[] = [CODE.cancelled, CODE.deadlineExceeded, CODE.internal, CODE.unavailable];
const WITHOUT_EFFECT = textsOf(ERRORS.malformed, ERRORS.restoring, ERRORS.fenced, ERRORS.replacing, ERRORS.following);
/** Matches the calls that take no user name. For them, "user not found" refers to the caller. */
const NAMES_NO_USER = /^(?!.*\/User(?!List|Add))/;
const CODE_NAMES = new Map<number, string>(
  Object.entries(CODE).map(([name, code]) => [code, name.replace(/[A-Z]/g, "_$&").toUpperCase()]),
);

/** Undefined for a call that was shed under overload. */
export function resultOf(path: string, status: Status): AuditResult | undefined {
  const { code, message } = status;
  if (code === CODE.ok) return { outcome: "ok" };
  if (message === ERRORS.tooManyRequests.message) return undefined;
  return {
    outcome: outcomeOf(path, status),
    code: CODE_NAMES.get(code),
    reason: CONSTANT_TEXTS.has(message) ? message : undefined,
  };
}

function outcomeOf(path: string, { code, message }: Status): AuditResult["outcome"] {
  if (code === CODE.permissionDenied || code === CODE.unauthenticated || DENIALS.has(message)) return "denied";
  if (message === ERRORS.userNotFound.message && NAMES_NO_USER.test(path)) return "denied";
  if (message === ERRORS.responseTooLarge.message) return "unknown";
  return INTERRUPTED.includes(code) && !WITHOUT_EFFECT.has(message) ? "unknown" : "failed";
}

/** The refusal behind a watcher's `cancel_reason`, if it is one. */
export function refusalOfWatcher(cancelReason: string): Status | undefined {
  const known = [ERRORS.permissionDenied, ERRORS.invalidToken, ERRORS.userEmpty].find(({ message }) =>
    cancelReason.endsWith(message),
  );
  return (
    known ??
    (cancelReason.includes("code = PermissionDenied") ? { code: CODE.permissionDenied, message: "" } : undefined)
  );
}
