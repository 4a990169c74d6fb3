import assert from "node:assert/strict";
import { resolveCluster, type RheaClusterSpec } from "../api/index.js";
import type { Service } from "../kube/index.js";
import { buildEtcdService, buildGatewayService, buildService } from "./services.js";

const cluster = { name: "demo", namespace: "ns", uid: "u-1", clusterId: 42 };
const desiredOf = (spec: Partial<RheaClusterSpec> = {}) =>
  resolveCluster({ metadata: { name: "demo" }, spec: { stores: { replicas: 3 }, ...spec } }, 1);
const protocols = ({ spec }: Service) => spec?.ports?.map(({ port, appProtocol = "" }) => `${port} ${appProtocol}`);

describe("appProtocol", () => {
  it("is tls on the members' gRPC and raft ports while TLS is on", () => {
    assert.deepEqual(protocols(buildService(cluster, "pd", 0, desiredOf())), ["7400 tls", "7401 http", "8400 tls"]);
    assert.deepEqual(protocols(buildService(cluster, "store", 0, desiredOf())), ["7410 tls", "7411 http", "8410 tls"]);
    const plaintext = desiredOf({ tls: { enabled: false } });
    assert.deepEqual(protocols(buildService(cluster, "store", 0, plaintext)), ["7410 grpc", "7411 http", "8410 tcp"]);
  });

  it("is tls on every etcd port", () => {
    const { etcd } = desiredOf({ etcd: { enabled: true, keyspacePorts: [{ keyspace: "a", port: 2400 }] } });
    assert.deepEqual(protocols(buildEtcdService(cluster, etcd)), ["2379 tls", "2400 tls"]);
  });

  it("is https for the gateway, unless that would change a load balancer's health probe", () => {
    for (const [type, expected] of [
      ["ClusterIP", "443 https"],
      ["LoadBalancer", "443 tls"],
    ] as const) {
      const gateway = desiredOf({ gateway: { service: { type } } }).gateway ?? assert.fail();
      assert.deepEqual(protocols(buildGatewayService(cluster, gateway, 34)), [expected]);
    }
  });

  it("keep the gateway's callers in their zone, in the words of each version of Kubernetes", () => {
    const distribution = (minor: number, service: object = { trafficDistribution: "PreferSameZone" }) =>
      buildGatewayService(cluster, desiredOf({ gateway: { service } }).gateway ?? assert.fail(), minor).spec
        ?.trafficDistribution;
    assert.deepEqual(
      [30, 31, 33, 34].map((minor) => distribution(minor)),
      [undefined, "PreferClose", "PreferClose", "PreferSameZone"],
    );
    assert.equal(distribution(34, { trafficDistribution: "None" }), undefined);
    assert.equal(distribution(34, { trafficDistribution: "PreferSameNode" }), "PreferSameNode");
  });
});
