package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNullElse;

import java.io.Serializable;
import java.net.http.HttpConnectTimeoutException;
import java.security.cert.CertificateException;
import java.util.Set;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** Why an attempt failed, with what a retry needs to know. It becomes an exception only once it ends a call. */
final class Failure implements Outcome, Cloneable, Serializable {
    /** No attempt has changed anything. */
    static final String FINAL = "final";
    /** Neither this attempt has changed anything, nor a proxy's copy of it. */
    static final String INVALID = "invalid";

    private static final String PARTIAL = "partial";
    /** The statuses of a proxy that are worth a retry. A gateway says so itself. */
    private static final Set<Integer> PROXY_OUTAGES = Set.of(408, 429, 500, 502, 503, 504);

    String code;
    String detail;
    int status;
    boolean maybeApplied;
    int failedCheck = -1;
    boolean isTemporary;
    boolean isTimeout;
    /** Whether new credentials may help. */
    boolean isLoginRefused;
    /** The gateway's verdict. Any but the constants above speaks only for the attempt that got it. */
    String outcome = "";
    /** What the request's field {@code user} must be. */
    String user = "";

    long retryAfterNanos;
    long issueAtMs;
    long rememberedMs;
    /** Names the gateway, or is -1 if the call was not sent. */
    long turn = -1;

    @Nullable
    Throwable cause;

    Failure(String code, String detail) {
        this.code = code;
        this.detail = detail;
    }

    static RheaException invalid(String detail) {
        return new Failure("INVALID_ARGUMENT", detail).toException();
    }

    static Failure unavailable(String detail, boolean maybeSent) {
        var failure = new Failure("UNAVAILABLE", detail);
        failure.maybeApplied = maybeSent;
        failure.isTemporary = true;
        return failure;
    }

    static Failure ofConnection(String host, Throwable error, boolean maybeSent) {
        Throwable cause = error instanceof CompletionException ? requireNonNullElse(error.getCause(), error) : error;
        // The JDK quotes what it cannot parse, such as the HTTP/2 frames from PD's port.
        var failure = unavailable(host + ": " + cause.toString().replaceAll("\\p{Cntrl}", "?"), maybeSent);
        failure.cause = cause;
        failure.isTimeout = cause instanceof HttpConnectTimeoutException;
        for (Throwable each = cause; each != null; each = each.getCause()) {
            if (each instanceof CertificateException) {
                failure.detail = host + ": its certificate is not trusted: " + each.getMessage();
                failure.isTemporary = false;
                failure.isLoginRefused = true;
                break;
            }
        }
        return failure;
    }

    /** A response from a proxy, or from another kind of server. */
    static Failure unexpected(String host, int status, byte[] body) {
        var failure = new Failure("UNEXPECTED_RESPONSE", host + " answered " + status + ": " + excerpt(body));
        failure.status = status;
        failure.maybeApplied = status >= 500;
        failure.isTemporary = PROXY_OUTAGES.contains(status);
        return failure;
    }

    static String excerpt(byte[] body) {
        String start = new String(body, 0, Math.min(body.length, 200), UTF_8);
        return '"' + start.strip().replaceAll("\\p{Cntrl}+", " ") + '"';
    }

    /** Returns null if the body is not from a gateway. */
    static @Nullable Failure ofProblem(byte[] body, String retryAfter) {
        Json problem;
        try {
            problem = Json.parse(body, body.length);
        } catch (RheaException _) {
            return null;
        }
        var failure = new Failure(problem.text("code"), problem.text("detail"));
        failure.status = (int) problem.number("status");
        if (failure.code.isEmpty() || failure.status == 0) {
            return null;
        }
        failure.maybeApplied = problem.flag("maybeApplied");
        failure.failedCheck = problem.has("failedCheck") ? (int) problem.number("failedCheck") : -1;
        failure.outcome = problem.text("outcome");
        // A proxy may write problems too.
        failure.isTemporary =
                problem.has("retryable") ? problem.flag("retryable") : PROXY_OUTAGES.contains(failure.status);
        failure.isLoginRefused = problem.flag("loginRefused");
        failure.user = problem.text("user");
        failure.issueAtMs = problem.number("issueAt");
        failure.rememberedMs = problem.number("rememberedMs");
        if (failure.status == 429 && retryAfter.matches("\\d{1,6}")) {
            failure.retryAfterNanos = TimeUnit.SECONDS.toNanos(Long.parseLong(retryAfter));
        }
        return failure;
    }

    @Override
    public Failure clone() {
        try {
            return (Failure) super.clone();
        } catch (CloneNotSupportedException e) {
            throw new AssertionError(e);
        }
    }

    String message() {
        String text = code + ": " + detail;
        if (outcome.equals(PARTIAL)) {
            return "a part of the write was applied: " + text;
        }
        return maybeApplied ? "the outcome of the write is unknown: " + text : text;
    }

    RheaException toException() {
        if (outcome.equals(PARTIAL)) {
            return new PartialWriteException(this);
        }
        if (maybeApplied) {
            return code.equals("QUOTA_EXCEEDED") ? new QuotaExceededException(this) : new OutcomeUnknownException(this);
        }
        return switch (code) {
            case "CANCELLED" -> new CancelledException(this);
            case "CLOSED" -> new ClosedException(this);
            case "COMPACTED", "SNAPSHOT_EXPIRED" -> new CompactedException(this);
            case "CONDITION_FAILED" -> new ConditionFailedException(this);
            case "FENCED" -> new FencedException(this);
            case "HISTORY_UNAVAILABLE" -> new HistoryUnavailableException(this);
            case "LOCK_LOST", "LEASE_LOST" -> new LeaseLostException(this);
            case "POLICY_VIOLATION" -> new PolicyViolationException(this);
            default -> isTemporary ? new UnavailableException(this) : new RheaException(this);
        };
    }
}
