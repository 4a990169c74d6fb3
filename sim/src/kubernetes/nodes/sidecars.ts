/** Injected containers. They run no program, and only appear in a pod's spec and status. */
import type { Pod } from "@rhea/operator/kube";

type Container = NonNullable<Pod["spec"]>["containers"][number];
type ContainerStatus = NonNullable<NonNullable<Pod["status"]>["containerStatuses"]>[number];

/** Where the proxy goes: before or after the pod's containers, or among its init containers. */
export const SIDECAR_LAYOUTS = ["before", "after", "native"] as const;

/** Adds a proxy, an init container and a volume, as a service mesh's webhook does. */
export function injectSidecars(pod: Pod, layout: (typeof SIDECAR_LAYOUTS)[number]): Pod {
  const { containers = [], initContainers = [], volumes = [] } = pod.spec ?? {};
  const proxy = { name: "mesh-proxy", image: "mesh:1", ports: [{ name: "status", containerPort: 15020 }] };
  const native = layout === "native" ? [{ ...proxy, restartPolicy: "Always" }] : [];
  const spec = {
    ...pod.spec,
    initContainers: [{ name: "mesh-init", image: "mesh:1" }, ...native, ...initContainers],
    containers: [...(layout === "before" ? [proxy] : []), ...containers, ...(layout === "after" ? [proxy] : [])],
    volumes: [{ name: "mesh", emptyDir: {} }, ...volumes],
  };
  return { ...pod, spec };
}

/** The container that runs a program. It is found by its command, independently of how the operator finds it. */
export function mainContainer(pod: Pod): Container | undefined {
  return pod.spec?.containers.find(({ command }) => command?.[0]?.startsWith("rhea-"));
}

/** The statuses of all containers. Like a kubelet, it sorts the regular ones by name. */
export function containerStatuses(pod: Pod, main: ContainerStatus, areSidecarsCrashing: boolean): Pod["status"] {
  const { containers = [], initContainers = [] } = pod.spec ?? {};
  const base = ({ name, image = "" }: Container) => ({ name, image, imageID: image, ready: true, restartCount: 0 });
  // Exit code 7 would mean a lost disk if it came from Rhea.
  const crashing = { state: { waiting: { reason: "CrashLoopBackOff" } }, lastState: { terminated: { exitCode: 7 } } };
  const sidecar = (container: Container): ContainerStatus =>
    areSidecarsCrashing
      ? { ...base(container), ...crashing, ready: false, started: false, restartCount: 5 }
      : { ...base(container), started: true, state: { running: { startedAt: pod.metadata?.creationTimestamp ?? "" } } };
  return {
    initContainerStatuses: initContainers.map((each) =>
      each.restartPolicy === "Always" ? sidecar(each) : { ...base(each), state: { terminated: { exitCode: 0 } } },
    ),
    containerStatuses: containers
      .map((each) => (each.name === main.name ? main : sidecar(each)))
      .sort((a, b) => (a.name < b.name ? -1 : 1)),
  };
}
