/**
 * Records the etcd calls of one connection in the audit log. A name from a token or a login is recorded as `user` only
 * if the call's outcome proves that it was verified, and otherwise as `claimedUser`.
 */
import type { AuditActor, AuditLog, AuditResult } from "@rhea/common";
import { KEEP_ALIVE_PATH, WATCH_PATH, type Call, type CallListener, type Session, type Status } from "../call.js";
import { checkFieldCount } from "../field-limit.js";
import { SUCCESS } from "../replica-call.js";
import { nameInToken } from "../state/tokens.js";
import { CODE, ERRORS, isOneOf } from "../status.js";
import { observeUnary, observeWatch, type Observer, type Report } from "./observers.js";
import { resultOf } from "./results.js";
import { RULES, type Description, type Exchange, type Rule } from "./rules.js";

const CANCELLED: Status = { code: CODE.cancelled, message: "" };

/** `peer.user` is the common name of the connection's certificate, if it has one. */
export function auditedSession(session: Session, log: AuditLog, peer: AuditActor): Session {
  const serve = (call: Call): CallListener => {
    const rule = RULES.get(call.path);
    if (rule === undefined) return session.serve(call);
    const report = reporterOf(call, rule, session, log, peer);
    const observer = call.path === WATCH_PATH ? observeWatch(report) : observeUnary(report, rule.when === "always");
    return serveObserved(session, call, observer);
  };
  // The session's members must be own properties: spreading would drop a class's methods.
  return { ...session, serve };
}

function reporterOf({ path, token }: Call, rule: Rule, session: Session, log: AuditLog, peer: AuditActor): Report {
  const describeReads = log.includesReads === true ? rule.describeReads : undefined;
  // While auth is off, any token passes. This is asked first, because the call itself may switch auth on or off.
  const checksToken = token !== "" && (rule.when === "always" || describeReads) ? session.isAuthEnabled?.() : undefined;
  const write = (status: Status, result: AuditResult, { login, ...target }: Description): void => {
    const isOk = result.outcome === "ok";
    const record = (isProved: boolean): void => {
      const actor = actorOf(peer, login ?? nameInToken(token), isProved);
      const operation = path.slice(path.lastIndexOf(".") + 1);
      log.record({ api: "etcd", ...actor, keyspace: session.keyspace, operation, ...result, ...target });
    };
    if (login !== undefined) record(isOk);
    else if (isOk && checksToken !== undefined) void checksToken.then(record, () => record(false));
    // Permissions are checked after the token. Any other error may have come before it.
    else record(isOneOf(status, ERRORS.permissionDenied));
  };
  return (status, request, response) => {
    const result = resultOf(path, status);
    if (result === undefined) return;
    const [isOk, isDenied] = [result.outcome === "ok", result.outcome === "denied"];
    const exchange = request && { request, response: isOk ? response : undefined, isDenied };
    if (isDenied || (rule.when === "always" && exchange !== undefined)) {
      const description = describe(path, rule.describe, exchange);
      if (description !== undefined) write(status, result, description);
    }
    // An interrupted read may have delivered a part of its response.
    if (describeReads !== undefined && (isOk || (result.outcome === "unknown" && exchange !== undefined))) {
      const description = describe(path, describeReads, exchange);
      if (description !== undefined) write(status, result, { ...description, read: true });
    }
  };
}

function actorOf(peer: AuditActor, name: string | undefined, isProved: boolean): AuditActor {
  if (name === undefined) return peer;
  if (!isProved) return { ...peer, claimedUser: name };
  return { ...peer, user: name, certificate: peer.user === "" ? undefined : peer.user };
}

/** A missing or malformed request is recorded without arguments. */
function describe(path: string, pick: Rule["describe"], exchange: Exchange | undefined): Description | undefined {
  if (exchange === undefined) return {};
  try {
    checkFieldCount(path, exchange.request);
    return pick(exchange);
  } catch {
    return {};
  }
}

function serveObserved(session: Session, call: Call, observer: Observer): CallListener {
  const { path, token, host, requiresLeader, timeoutMs } = call;
  let open: Observer | undefined = observer;
  const finish = (status: Status): void => {
    open?.onEnd(status);
    open = undefined;
  };
  const listener = session.serve({
    path,
    token,
    host,
    requiresLeader,
    timeoutMs,
    write: (bytes) => {
      open?.onWrite(bytes);
      return call.write(bytes);
    },
    end: (status) => {
      finish(status ?? SUCCESS);
      call.end(status);
    },
    hold: (isHeld) => call.hold(isHeld),
  });
  return {
    onMessage: (request) => {
      // The observer gets no renewal requests, which would stay in memory for the life of the stream, outside any
      // budget.
      if (path !== KEEP_ALIVE_PATH) open?.onRequest(request);
      listener.onMessage(request);
    },
    onEnd: () => listener.onEnd(),
    onDrain: () => listener.onDrain(),
    onCancel: () => {
      finish(CANCELLED);
      listener.onCancel();
    },
  };
}
