/** Pairs a call's requests with their outcomes. */
import { refusalOfWatcher } from "../status.js";
import { WatchRequest, WatchResponse } from "@rhea/proto/etcd";
import { WATCH_PATH, type Status } from "../call.js";
import { checkFieldCount } from "../field-limit.js";
import { ShortFields } from "./short-fields.js";
import { SUCCESS } from "../replica-call.js";

export interface Observer {
  onRequest(request: Uint8Array): void;
  onWrite(bytes: Uint8Array): void;
  onEnd(status: Status): void;
}

export type Report = (status: Status, request?: Uint8Array, response?: Uint8Array) => void;

/** A stream keeps this much of its unanswered requests. Beyond that, a watcher is reported without its keys. */
const PENDING_BYTES = 16 << 10;
const BYTES_PER_REQUEST = 128;

/**
 * Observes any call but a watch, and reports once, at the end. It keeps only the first request, but outside any memory
 * budget, so it must not be given those of long-lived keep-alive streams.
 */
export function observeUnary(report: Report, needsResponse: boolean): Observer {
  let request: Uint8Array | undefined;
  let response: Uint8Array | undefined;
  const responses = new ShortFields((message) => (response ??= message));
  return {
    onRequest: (bytes) => void (request ??= bytes),
    onWrite: (bytes) => {
      if (needsResponse && response === undefined) responses.push(bytes);
    },
    onEnd: (status) => report(status, request, response),
  };
}

/** A refused watcher does not end its stream. Its response names no key, but creations are answered in order. */
export function observeWatch(report: Report): Observer {
  const pending = new Map<number, Uint8Array>();
  let [requested, answered, pendingBytes] = [0, 0, 0];
  const responses = new ShortFields((message) => {
    if (answered === requested) return;
    const { created, canceled, cancelReason } = WatchResponse.decode(message);
    if (!created) return;
    const request = pending.get(++answered);
    pending.delete(answered);
    if (request !== undefined) pendingBytes -= BYTES_PER_REQUEST + request.length;
    const refusal = refusalOfWatcher(cancelReason);
    if (refusal !== undefined) report(refusal, request);
    else if (!canceled) report(SUCCESS, request);
  });
  return {
    onRequest: (request) => {
      if (!createsWatcher(request)) return;
      requested++;
      if (pendingBytes + request.length > PENDING_BYTES) return;
      pendingBytes += BYTES_PER_REQUEST + request.length;
      pending.set(requested, request);
    },
    onWrite: (bytes) => responses.push(bytes),
    onEnd: (status) => report(status, pending.get(answered + 1)),
  };
}

/** False for a malformed request, which ends the stream. */
function createsWatcher(request: Uint8Array): boolean {
  try {
    checkFieldCount(WATCH_PATH, request);
    return WatchRequest.decode(request).createRequest !== null;
  } catch {
    return false;
  }
}
