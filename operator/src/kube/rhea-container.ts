/**
 * Finds Rhea's container in a member's pod. Its position says nothing: webhooks insert sidecars anywhere, and the
 * kubelet sorts statuses by name.
 */
import type { Pod } from "./objects.js";

export type ContainerStatus = NonNullable<NonNullable<Pod["status"]>["containerStatuses"]>[number];

/** The container is named after the pod's component. */
export function rheaContainerName(pod: Pod | undefined): "pd" | "store" | "backup" | "gateway" {
  const component = pod?.metadata?.labels?.["app.kubernetes.io/component"];
  return component === "pd" || component === "backup" || component === "gateway" ? component : "store";
}

export function rheaContainer(pod: Pod | undefined): NonNullable<Pod["spec"]>["containers"][number] | undefined {
  return pod?.spec?.containers.find(({ name }) => name === rheaContainerName(pod));
}

export function rheaContainerStatus(pod: Pod | undefined): ContainerStatus | undefined {
  return pod?.status?.containerStatuses?.find(({ name }) => name === rheaContainerName(pod));
}
