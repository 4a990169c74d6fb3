/** The right to reach a gateway through the API server's proxy, which `kubectl rhea --user` needs and `view` lacks. */
import { gatewayProxyName } from "@rhea/common/kubernetes";
import type { DesiredCluster } from "../api/index.js";
import type { Role, RoleBinding } from "../kube/index.js";
import { gatewayName, metadataOf, type ClusterIdentity } from "./identity.js";

const RBAC = "rbac.authorization.k8s.io";

/** Only teams use this route. */
export function proxyGroupsOf({ gateway, networkPolicy }: DesiredCluster): readonly string[] {
  if (gateway === undefined || networkPolicy.teamNamespaceLabels === undefined) return [];
  return gateway.proxyGroups ?? ["system:authenticated"];
}

/** The verb `get` also covers a WebSocket. The proxy passes on no credentials, so it gives no keys. */
export function buildProxyAccess(
  cluster: ClusterIdentity,
  groups: readonly string[],
): { role: Role; binding: RoleBinding } {
  const name = `${gatewayName(cluster)}-proxy`;
  const shared = { apiVersion: `${RBAC}/v1`, metadata: metadataOf(cluster, name, "gateway") };
  const rule = {
    apiGroups: [""],
    resources: ["services/proxy"],
    resourceNames: [gatewayProxyName(cluster)],
    verbs: ["get"],
  };
  return {
    role: { ...shared, kind: "Role", rules: [rule] },
    binding: {
      ...shared,
      kind: "RoleBinding",
      roleRef: { apiGroup: RBAC, kind: "Role", name },
      subjects: groups.map((group) => ({ apiGroup: RBAC, kind: "Group", name: group })),
    },
  };
}
