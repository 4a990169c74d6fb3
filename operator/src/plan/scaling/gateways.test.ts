import assert from "node:assert/strict";
import type { GatewayPod, ObservedGateways } from "../observed.js";
import { scaleGateways, trafficDistributionOf, type GatewayScaleInput } from "./gateways.js";

const autoscale = { minReplicas: 2, maxReplicas: 8, targetBusyRatio: 0.5, targetWatches: 100, scaleInDelayMs: 300 };

function pod(busyRatio: number | undefined, { watches = 0, zone = "", isReady = true } = {}): GatewayPod {
  return {
    name: "gateway",
    process: { kind: "running", sinceMs: 0, isReady },
    ...(zone === "" ? {} : { zone }),
    ...(busyRatio === undefined ? {} : { load: { busyRatio, watches, requests: 0, failedRequests: 0 } }),
  };
}

const scale = (pods: readonly GatewayPod[], more: Partial<GatewayScaleInput> = {}) =>
  scaleGateways({ autoscale, replicas: pods.length, pods, isZonal: true, state: {}, now: 0, ...more });
const each = (count: number, busyRatio: number) => Array.from({ length: count }, () => pod(busyRatio));

describe("the number of gateways", () => {
  it("rises at once with their busy time or their watches, but not for noise", () => {
    assert.deepEqual(scale(each(2, 1)), {
      replicas: 4,
      reason: "on average, a gateway is 100% busy and has 0 watches",
      state: {},
    });
    assert.equal(scale([pod(0, { watches: 150 }), pod(0, { watches: 150 })]).replicas, 3);
    assert.equal(scale(each(2, 0.54)).replicas, 2);
  });

  it("stays within its bounds", () => {
    assert.deepEqual(
      [each(7, 1), each(1, 0), each(9, 1)].map((pods) => scale(pods).replicas),
      [8, 2, 8],
    );
  });

  it("does not rise further while new gateways start, or have yet to get load", () => {
    const starting = pod(undefined, { isReady: false });
    assert.equal(scale([...each(2, 1), starting, starting]).replicas, 4);
    assert.equal(scale([...each(2, 1), ...each(2, 0)]).replicas, 4);
  });

  it("rises for one busy zone, unless connections may leave it", () => {
    const pods = [pod(0.9, { zone: "a" }), pod(0, { zone: "b" }), pod(0, { zone: "c" })];
    assert.deepEqual([scale(pods).replicas, scale(pods, { isZonal: false }).replicas], [6, 3]);
  });

  it("falls after the delay, to the most that were needed meanwhile", () => {
    const first = scale(each(6, 0.3));
    const second = scale(each(6, 0), { state: first.state, now: 299 });
    assert.deepEqual([first.replicas, second.replicas], [6, 6]);
    assert.equal(scale(each(6, 0), { state: second.state, now: 300 }).replicas, 4);
  });

  it("waits anew after a peak, and does not fall while a ready gateway's load is unknown", () => {
    const { state } = scale(each(3, 0));
    for (const pods of [each(3, 0.5), [...each(2, 0), pod(undefined)]])
      assert.deepEqual(scale(pods, { state, now: 300 }), { replicas: 3, state: {} });
  });
});

describe("the gateways' traffic", () => {
  const distribution = (zones: string, service = {}) => {
    const pods = zones.split(" ").map((zone) => pod(0, { zone: zone.toLowerCase(), isReady: zone >= "a" }));
    return trafficDistributionOf({ service }, { pods } as unknown as ObservedGateways);
  };

  it("stays in its zone by default only while one lost node leaves each zone a ready gateway", () => {
    assert.deepEqual(
      ["a b", "a a b", "a a b b", "a a b B"].map((zones) => distribution(zones)),
      ["None", "None", "PreferSameZone", "None"],
    );
  });

  it("follows the spec", () => {
    assert.equal(distribution("a b", { trafficDistribution: "PreferSameZone" }), "PreferSameZone");
    assert.equal(distribution("a a b b", { trafficDistribution: "None" }), "None");
  });
});
