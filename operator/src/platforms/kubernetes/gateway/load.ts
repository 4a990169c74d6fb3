/** Measures the gateways' load from their Prometheus metrics. Those of release 0.6.0 report no busy time. */
import { RheaError, joinAddress } from "@rhea/common";
import { defined } from "../../../defined.js";
import type { Pod } from "../../../kube/index.js";
import type { Blocked, GatewayLoad } from "../../../plan/index.js";
import { PORTS, gatewayName } from "../../../specs/index.js";
import type { PlatformDeps } from "../deps.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import { isRheaReady } from "../observe/readiness.js";
import type { GatewayReading, ReconcilerState } from "../reconciler-state.js";
import type { Times } from "../times.js";

const POLL_MS = 5_000;
/** A load is the average over this time. A settled cluster is reconciled every 10 s, which gives it four readings. */
const WINDOW_MS = 35_000;
/** A shorter average would react to a burst, such as the compilation after a start. */
const MIN_SPAN_MS = 15_000;

/** Reads the ready pods, at most once in `POLL_MS`, and forgets all others. */
export async function pollGateways(
  { clock, logger, readGatewayMetrics }: Pick<PlatformDeps, "clock" | "logger" | "readGatewayMetrics">,
  pods: readonly Pod[],
  state: ReconcilerState,
): Promise<void> {
  const errors = new Map<string, string>();
  const poll = async ({ metadata, status }: Pod): Promise<readonly [string, readonly GatewayReading[]]> => {
    const { uid = "", name = "" } = metadata ?? {};
    const nowMs = clock.monotonicMs();
    const recent = (state.gatewayReadings.get(uid) ?? []).filter(({ atMs }) => nowMs - atMs <= WINDOW_MS);
    const last = recent.at(-1);
    if (readGatewayMetrics === undefined || nowMs - (last?.atMs ?? -Infinity) < POLL_MS) return [uid, recent];
    try {
      const text = await readGatewayMetrics(joinAddress(status?.podIP ?? "", PORTS.storeStatus));
      const reading = parseGatewayReading(text, clock.monotonicMs());
      const hasRestarted =
        reading.requests < (last?.requests ?? 0) || (reading.busySeconds ?? 0) < (last?.busySeconds ?? 0);
      return [uid, hasRestarted ? [reading] : [...recent, reading]];
    } catch (error) {
      const { message } = RheaError.from(error);
      logger.log("debug", "a gateway's metrics were not read", { pod: name, error: message });
      errors.set(uid, `pod ${name}: ${message}`);
      return [uid, recent];
    }
  };
  const ready = pods.filter((pod) => isRheaReady(pod) && pod.status?.podIP !== undefined);
  state.gatewayReadings = new Map(await Promise.all(ready.map(poll)));
  const [why] = ready.flatMap(({ metadata }) => errors.get(metadata?.uid ?? "") ?? []);
  const { sinceMs = clock.monotonicMs() } = state.unreadGateway ?? {};
  state.unreadGateway = why === undefined ? undefined : { sinceMs, why };
}

/** Warns once the autoscaler has no readings left of some gateway. */
export function reportUnreadMetrics(
  { identity, desired }: ClusterObjects,
  { unreadGateway }: ReconcilerState,
  times: Times,
): readonly Blocked[] {
  if (typeof desired.gateway?.autoscale !== "object") return [];
  if (unreadGateway === undefined || times.nowMs - unreadGateway.sinceMs < WINDOW_MS) return [];
  const advice = `check that the operator can reach port ${PORTS.storeStatus} of the gateways' pods`;
  const reason = `its autoscaling lacks the metrics of ${unreadGateway.why}; ${advice}`;
  return [{ object: gatewayName(identity), reason, isWarning: true }];
}

/** Undefined until the readings span enough time. */
export function loadOf(readings: readonly GatewayReading[] = []): GatewayLoad | undefined {
  const [first, last] = [readings[0], readings.at(-1)];
  if (first === undefined || last === undefined || last.atMs - first.atMs < MIN_SPAN_MS) return undefined;
  const busyMs = last.busySeconds === undefined ? undefined : (last.busySeconds - (first.busySeconds ?? 0)) * 1_000;
  return {
    ...defined({ busyRatio: busyMs === undefined ? undefined : busyMs / (last.atMs - first.atMs) }),
    watches: last.watches,
    requests: last.requests - first.requests,
    failedRequests: last.failedRequests - first.failedRequests,
  };
}

/** Health checks are no requests, and 507 means a full disk or quota, which is no fault of a gateway. */
export function parseGatewayReading(text: string, atMs: number): GatewayReading {
  const series = [...text.matchAll(/^rhea_gateway_(\w+)(\{.*\})? (\S+)$/gm)]
    .map(([, name, labels = "", value]) => ({ name, labels, value: Number(value) }))
    .filter(({ value }) => Number.isFinite(value));
  const valueOf = (wanted: string) => series.find(({ name }) => name === wanted)?.value;
  const requests = series.filter(
    ({ name, labels }) => name === "requests_total" && !labels.includes('operation="health"'),
  );
  const failed = requests.filter(({ labels }) => /status="50[0-4]"/.test(labels));
  return {
    atMs,
    busySeconds: valueOf("busy_seconds_total"),
    watches: valueOf("waiting_requests") ?? 0,
    requests: requests.reduce((sum, { value }) => sum + value, 0),
    failedRequests: failed.reduce((sum, { value }) => sum + value, 0),
  };
}
