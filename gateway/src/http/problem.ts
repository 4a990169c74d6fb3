/** Errors as the HTTP API reports them (RFC 9457). */
import { STATUS_CODES } from "node:http";
import { PartialWriteError } from "@rhea/client";
import { RheaError, type ErrorCode } from "@rhea/common";
import { Type, type Static } from "@sinclair/typebox";
import { OUTCOMES, isTemporary, outcomeOf, type Outcome } from "./verdicts.js";

/** The status of each code that has its own. The first group exists only in the HTTP API. */
export const STATUSES = {
  UNAUTHENTICATED: 401,
  UNKNOWN_PATH: 404,
  METHOD_NOT_ALLOWED: 405,
  REQUEST_TIMEOUT: 408,
  BODY_TOO_LARGE: 413,
  UNSUPPORTED_ENCODING: 415,
  HEADERS_TOO_LARGE: 431,

  INVALID_ARGUMENT: 400,
  KEY_TOO_LARGE: 400,
  PERMISSION_DENIED: 403,
  NOT_FOUND: 404,
  LOCK_HELD: 409,
  LOCK_LOST: 409,
  SEQUENCE_EXHAUSTED: 409,
  COMPACTED: 410,
  SNAPSHOT_EXPIRED: 410,
  HISTORY_UNAVAILABLE: 410,
  CONDITION_FAILED: 412,
  VALUE_TOO_LARGE: 413,
  BATCH_TOO_LARGE: 413,
  IDEMPOTENCY_KEY_REUSED: 422,
  IDEMPOTENCY_KEY_EXPIRED: 422,
  POLICY_VIOLATION: 422,
  SERVER_BUSY: 429,
  INTERNAL: 500,
  VERSION_UNSUPPORTED: 501,
  DISK_FULL: 507,
  QUOTA_EXCEEDED: 507,
} as const;

type ProblemCode = keyof typeof STATUSES | ErrorCode;

function statusOf(code: ProblemCode, outcome: Outcome): number {
  // Proxies and HTTP libraries retry a 429 or 503, so an unknown outcome must never have one.
  if (outcome === "unknown" && code !== "INTERNAL" && code !== "IDEMPOTENCY_KEY_EXPIRED") return 504;
  const statuses: Partial<Record<ProblemCode, number>> = STATUSES;
  return statuses[code] ?? (isTemporary(code) ? 503 : 422);
}

export const PROBLEM_TYPE = "application/problem+json";

export const PROBLEM = Type.Object(
  {
    title: Type.String({ description: "The status in words." }),
    status: Type.Integer({ format: "int32", description: "The HTTP status." }),
    code: Type.String({ description: "A stable name for the cause." }),
    detail: Type.String({ description: "The cause, for people." }),
    retryable: Type.Boolean({
      description: "True: repeat the request, a write with the same Idempotency-Key. False: report the error.",
    }),
    outcome: Type.String({
      enum: Object.keys(OUTCOMES),
      description: Object.entries(OUTCOMES)
        .map(([name, meaning]) => `\`${name}\`: ${meaning}`)
        .join(" "),
    }),
    maybeApplied: Type.Boolean({
      description: "False: this attempt changed nothing. True: the outcome is `partial` or `unknown`.",
    }),
    failedCheck: Type.Optional(
      Type.Integer({ format: "int32", description: "For a transaction: the index of a check that failed." }),
    ),
    loginRefused: Type.Optional(
      Type.Boolean({ description: "True: the credentials were refused, not the request, so new ones may succeed." }),
    ),
  },
  { title: "Problem" },
);

interface ProblemOptions {
  /** Whether a write may have taken effect all the same; default false. */
  readonly maybeApplied?: boolean;
  /** Replaces the verdicts that follow from the code and `maybeApplied`. */
  readonly verdict?: Partial<Pick<Problem, "isRetryable" | "outcome">>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly failedCheck?: number | undefined;
  /** Default: true for UNAUTHENTICATED. */
  readonly isLoginRefused?: boolean;
  /** For a call in a batch: the name that its field `user` needs. */
  readonly user?: string;
  /** For the audit log: the proven identity of a caller whose login is refused. */
  readonly caller?: { readonly user?: string; readonly serviceAccount?: string; readonly author?: string };
}

/** A failed request. Its message is sent to the caller. */
export class Problem extends Error {
  readonly code: ProblemCode;
  readonly status: number;
  readonly isRetryable: boolean;
  readonly outcome: Outcome;
  readonly maybeApplied: boolean;
  readonly headers: Readonly<Record<string, string>>;
  readonly failedCheck: number | undefined;
  readonly isLoginRefused: boolean;
  readonly user: string | undefined;
  readonly caller: ProblemOptions["caller"];

  constructor(code: ProblemCode, detail: string, options: ProblemOptions = {}) {
    super(detail);
    this.code = code;
    this.outcome = options.verdict?.outcome ?? outcomeOf(code, options.maybeApplied ?? false);
    this.maybeApplied = this.outcome === "unknown" || this.outcome === "partial";
    // A repeat settles an unknown outcome, unless the write's result is no longer kept.
    const isSettledByRepeat =
      this.outcome === "unknown" && !["IDEMPOTENCY_KEY_EXPIRED", "SESSION_EXPIRED"].includes(code);
    this.isRetryable = options.verdict?.isRetryable ?? (isSettledByRepeat || isTemporary(code));
    this.status = statusOf(code, this.outcome);
    this.headers = { ...([429, 503].includes(this.status) && { "retry-after": "1" }), ...options.headers };
    this.failedCheck = options.failedCheck;
    this.isLoginRefused = options.isLoginRefused ?? code === "UNAUTHENTICATED";
    this.user = options.user;
    this.caller = options.caller;
  }

  toJSON(): Static<typeof PROBLEM> {
    const { status, code, message: detail, isRetryable: retryable, outcome, maybeApplied, failedCheck } = this;
    const title = STATUS_CODES[status] ?? "";
    const more = {
      ...(failedCheck !== undefined && { failedCheck }),
      ...(this.isLoginRefused && { loginRefused: true }),
    };
    return { title, status, code, detail, retryable, outcome, maybeApplied, ...more };
  }

  /** `isWrite`: whether an error that nobody foresaw may have come after a change. */
  static from(thrown: unknown, isWrite = false): Problem {
    if (thrown instanceof Problem) return thrown;
    const { code, message, details } = RheaError.from(thrown);
    // Every repeat would find the applied parts recorded and the others refused, so it would end the same way.
    if (thrown instanceof PartialWriteError && details.maybeApplied === true && !isTemporary(code))
      return new Problem(code, message, { verdict: { outcome: "partial" } });
    // A watch must outlast a full disk. A writer is told at once, because somebody has to make room.
    if (code === "DISK_FULL" && !isWrite) return new Problem(code, message, { verdict: { isRetryable: true } });
    const maybeApplied = isWrite && (details.maybeApplied ?? (code === "INTERNAL" || code === "SESSION_EXPIRED"));
    const isLoginRefused = code === "PERMISSION_DENIED" && details.isCertificateRefused === true;
    return new Problem(code, message, { maybeApplied, isLoginRefused });
  }
}

export const invalid = (detail: string): Problem => new Problem("INVALID_ARGUMENT", detail);
