/** One cancellable HTTP request to the API server. call.ts adds retries and interprets the status. */
// Default imports, because nock replaces `request` on these objects, which a namespace import would not see.
import http from "node:http";
import https from "node:https";
import { RheaError, sleep, type Scheduler } from "@rhea/common";
import type { KubeConnection } from "./endpoint.js";

/** Like a Go context: its signal aborts on cancellation or timeout, with the RheaError to throw as its reason. */
export interface CallScope {
  readonly signal: AbortSignal;
  /** Aborts the signal with this error. */
  abort(error: RheaError): void;
  /** Ends the time limit; the caller's signal stays connected until {@link CallScope.close}. */
  stopTimer(): void;
  /** Cancels the timer and detaches from the caller's signal. */
  close(): void;
}

/**
 * Opens a scope that fires with CANCELLED when `outer` does and with DEADLINE_EXCEEDED after `timeoutMs`. `what` names
 * the call.
 */
export function openScope(
  scheduler: Scheduler,
  timeoutMs: number,
  outer: AbortSignal | undefined,
  what: string,
): CallScope {
  const controller = new AbortController();
  const cancel = (): void => {
    controller.abort(new RheaError("CANCELLED", `${what}: cancelled by the caller`, { cause: outer?.reason }));
  };
  const timer = scheduler.setTimer(timeoutMs, () => {
    controller.abort(
      new RheaError("DEADLINE_EXCEEDED", `${what}: no answer within ${timeoutMs} ms`, {
        details: { maybeApplied: true },
      }),
    );
  });
  if (outer?.aborted === true) cancel();
  else outer?.addEventListener("abort", cancel, { once: true });
  return {
    signal: controller.signal,
    abort: (error) => controller.abort(error),
    stopTimer: () => timer.cancel(),
    close() {
      timer.cancel();
      outer?.removeEventListener("abort", cancel);
    },
  };
}

/** Waits `delayMs` or rejects with the signal's reason. */
export async function delay(scheduler: Scheduler, delayMs: number, signal: AbortSignal): Promise<void> {
  await sleep(scheduler, delayMs, signal);
  if (signal.aborted) throw reasonOf(signal);
}

/** Waits for `work` or rejects with the signal's reason, whichever is first. */
export function orAborted<R>(work: Promise<R>, signal: AbortSignal): Promise<R> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(reasonOf(signal));
    if (signal.aborted) onAbort();
    else signal.addEventListener("abort", onAbort, { once: true });
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}

/** Returns the RheaError with which a signal was fired. */
export function reasonOf(signal: AbortSignal): RheaError {
  return signal.reason instanceof RheaError
    ? signal.reason
    : new RheaError("CANCELLED", "cancelled by the caller", { cause: signal.reason });
}

export interface HttpRequest {
  readonly method: string;
  /** Base URL of the server. */
  readonly server: string;
  /** Path with query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
}

/**
 * Sends a request and resolves at the response headers. A later abort destroys the response stream. Throws UNAVAILABLE
 * if the connection fails, with `details.maybeApplied` if the request may have been sent.
 */
export function exchange(
  connection: KubeConnection,
  request: HttpRequest,
  signal: AbortSignal,
): Promise<http.IncomingMessage> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) {
      reject(reasonOf(signal));
      return;
    }
    const url = new URL(request.server + request.path);
    const isPlain = url.protocol === "http:";
    const body = request.body === undefined ? undefined : Buffer.from(request.body, "utf8");
    const outgoing = (isPlain ? http : https).request(url, {
      method: request.method,
      agent: connection.agent,
      headers: {
        ...request.headers,
        ...connection.headers,
        ...(body === undefined ? {} : { "content-length": String(body.length) }),
      },
    });
    let incoming: http.IncomingMessage | undefined;
    const abort = (): void => {
      const reason = reasonOf(signal);
      incoming?.destroy(reason);
      outgoing.destroy(reason);
      reject(reason);
    };
    signal.addEventListener("abort", abort, { once: true });
    outgoing.on("error", (cause: NodeJS.ErrnoException) => {
      signal.removeEventListener("abort", abort);
      if (signal.aborted) reject(reasonOf(signal));
      else reject(connectionError(request, cause));
    });
    outgoing.once("response", (response: http.IncomingMessage) => {
      incoming = response;
      // Without a listener, an error between here and the reader's first read would end the process.
      response.on("error", () => undefined);
      response.once("close", () => signal.removeEventListener("abort", abort));
      resolve(response);
    });
    outgoing.end(body);
  });
}

/**
 * Reads the response body. Throws KUBE_API over `maxBytes`, UNAVAILABLE if the connection breaks, or the signal's
 * reason.
 */
export async function readBody(
  response: http.IncomingMessage,
  request: HttpRequest,
  maxBytes: number,
  signal: AbortSignal,
): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of response as AsyncIterable<Buffer>) {
      length += chunk.length;
      if (length > maxBytes) break;
      chunks.push(chunk);
    }
  } catch (cause) {
    if (signal.aborted) throw reasonOf(signal);
    throw connectionError(request, cause as NodeJS.ErrnoException);
  }
  if (length > maxBytes) {
    response.destroy();
    throw new RheaError("KUBE_API", `${describeRequest(request)}: the response is over ${maxBytes} bytes`);
  }
  return Buffer.concat(chunks).toString("utf8");
}

/** Wraps the failure of a connection. */
export function connectionError(request: HttpRequest, cause: NodeJS.ErrnoException): RheaError {
  if (cause instanceof RheaError) return cause;
  const isUnsent = ["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN", "EHOSTUNREACH", "ENETUNREACH"].includes(cause.code ?? "");
  return new RheaError("UNAVAILABLE", `${describeRequest(request)} at ${request.server}: ${cause.message}`, {
    cause,
    details: isUnsent ? {} : { maybeApplied: true },
  });
}

/** Writes method and path of a request, without its query. */
export function describeRequest(request: HttpRequest): string {
  return `${request.method} ${request.path.split("?", 1)[0] ?? ""}`;
}
