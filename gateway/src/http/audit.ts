/**
 * Reports writes, refusals and optionally reads to the audit log. The stores record the same calls, but see only
 * the gateway's address.
 */
import type { KeyRange } from "@rhea/client";
import { auditAddressOf, fromLatin1, prefixEnd, toLatin1 } from "@rhea/common";
import type { AuditLog, AuditResult, AuditTarget } from "@rhea/common";
import type { FastifyRequest, onSendHookHandler } from "fastify";
import type { Problem } from "./problem.js";
import { isStream, type Route } from "./route.js";
import { keyInPath, parametersOf } from "./url.js";

const CONDITIONS: readonly Problem["code"][] = ["CONDITION_FAILED", "LOCK_HELD", "LOCK_LOST"];

/**
 * Records successful writes, and refusals that end a watch, in their handlers. Fastify skips the hooks of a stream, and
 * of an empty response whose caller has left.
 */
export function auditedRoutes(routes: readonly Route[], log: AuditLog): Route[] {
  return routes.map((route) => {
    const handle: Route["handle"] = async (call, exchange) => {
      const result = await route.handle(call, exchange);
      const { request } = exchange.reply;
      auditCall(log, route, request, exchange.reply.getHeader("etag")?.toString());
      return result;
    };
    return route.isWrite || isStream(route) || log.includesReads === true ? { ...route, handle } : route;
  });
}

/**
 * Records refusals, failed writes and optionally failed reads.
 */
export function auditProblems(log: AuditLog): onSendHookHandler {
  return (request, _reply, _payload, done) => {
    if (request.problem !== undefined) auditCall(log, request.routeOptions.config.route, request);
    done();
  };
}

function resultOf({ maybeApplied, status, code }: Problem): AuditResult {
  if (maybeApplied) return { outcome: "unknown", code };
  if (status === 401 || status === 403) return { outcome: "denied", code };
  return { outcome: CONDITIONS.includes(code) ? "condition_failed" : "failed", code };
}

/** A request that has ended, or a call of a batch. */
type Audited = Pick<FastifyRequest, "call" | "problem" | "login" | "originalUrl" | "socket">;

/**
 * Leaves out an overload response (429), one that only tells a client its user's name, and a problem's text, which can
 * quote the request. `etag`: of the response.
 */
export function auditCall(log: AuditLog, route: Route | undefined, request: Audited, etag?: string): void {
  if (request.problem?.status === 429 || request.problem?.user !== undefined) return;
  const result: AuditResult = request.problem === undefined ? { outcome: "ok" } : resultOf(request.problem);
  const isDenied = result.outcome === "denied";
  if (!isDenied && route?.isWrite !== true && log.includesReads !== true) return;
  let named = route && keysOf(route, request, isDenied);
  const isRead = !isDenied && (route?.isWrite !== true || named?.length === 0);
  if (isRead) {
    named = route && keysOf(route, request, true);
    if (log.includesReads !== true || named === undefined || route?.operation === "renewLock") return;
  }
  const caller: NonNullable<Problem["caller"]> = request.login ?? request.problem?.caller ?? {};
  const { user = "", serviceAccount, author } = caller;
  const actor = {
    user,
    serviceAccount,
    ...(author !== undefined && { author }),
    address: auditAddressOf(request.socket),
  };
  log.record({
    api: "http",
    ...actor,
    operation: route?.operation ?? "other",
    ...targetOf(named ?? []),
    ...(isRead && { read: true }),
    ...result,
    ...(!isRead && etag !== undefined && { version: etag.slice(1, -1) }),
  });
}

/** Undefined if they are malformed, or the request failed before they were read. */
function keysOf(
  route: Route,
  { call, originalUrl }: Audited,
  withReads: boolean,
): ReturnType<Route["keys"]> | undefined {
  try {
    if (call !== undefined) return (withReads ? undefined : route.writtenKeys?.(call)) ?? route.keys(call);
    const key = keyInPath(originalUrl, new Map(parametersOf(originalUrl)).get("keyEncoding") === "base64url");
    return key.length === 0 ? undefined : [key];
  } catch {
    return undefined;
  }
}

function targetOf(named: readonly (Buffer | KeyRange)[]): AuditTarget {
  return {
    keys: named.filter((one) => Buffer.isBuffer(one)),
    ranges: named.flatMap((one) => (Buffer.isBuffer(one) ? [] : boundsOf(one))),
  };
}

function boundsOf(range: KeyRange): { start: Buffer; end: Buffer } {
  const text = (name: keyof KeyRange): string => toLatin1(Buffer.from(range[name] ?? ""));
  const [, start = ""] = [text("prefix"), text("start")].sort();
  const [end = ""] = [prefixEnd(text("prefix")) ?? "", text("end")].filter((one) => one !== "").sort();
  return { start: fromLatin1(start), end: fromLatin1(end) };
}
