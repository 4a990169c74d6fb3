/** Holds back the controller of a watched namespace that is deleted, and with it the operator's Role there. */
import { RheaError } from "@rhea/common";
import { delay } from "../../../kube/index.js";
import type { ClusterController, ClusterControllerOptions } from "../controller.js";
import { STORES } from "../deps.js";
import { maintainFinalizerBinding, releaseFinalizerBindings } from "./finalizer-binding.js";
import { releaseNamespace } from "./release-namespace.js";

const RETRY_MS = 5_000;
const ADVICE =
  "it does not exist, or the operator has no Role in it. Remove it from watchNamespaces, or create it and apply the chart again";

export interface NamespaceController extends ClusterController {
  /** The API server denies access to the namespace, so the controller has not started. */
  readonly isForbidden?: boolean;
}

/** Starts `controller` once its namespace can be read, and says once why it cannot. */
export function whenAccessible(options: ClusterControllerOptions, controller: ClusterController): NamespaceController {
  const { kube, scheduler, logger } = options;
  const closing = new AbortController();
  const { signal } = closing;
  const failures = new Set<string>();
  let maintaining: Promise<void> | undefined;
  const canList = async (namespace: string): Promise<boolean> => {
    try {
      await kube.list(STORES, { namespace, signal }); // only the Role allows this
      failures.clear();
      return true;
    } catch (thrown) {
      if (signal.aborted) throw thrown;
      const { code, message } = RheaError.from(thrown);
      const why = code === "KUBE_FORBIDDEN" ? ADVICE : "its objects cannot be listed yet";
      if (!failures.has(code)) logger.log("warn", `namespace ${namespace} is not served: ${why}`, { error: message });
      failures.add(code);
      if (code === "KUBE_FORBIDDEN") await releaseNamespace(options, namespace, signal);
      return false;
    }
  };
  return {
    caches: controller.caches,
    get hasSynced() {
      return controller.hasSynced;
    },
    get isForbidden() {
      return failures.has("KUBE_FORBIDDEN");
    },
    async start() {
      const { namespace } = options;
      const name = options.settings.roleBinding;
      if (namespace === undefined) {
        if (name !== undefined) maintaining = releaseFinalizerBindings(options, name, signal);
        return controller.start();
      }
      if (name !== undefined) maintaining = maintainFinalizerBinding(options, { namespace, name }, signal);
      try {
        while (!(await canList(namespace))) await delay(scheduler, RETRY_MS, signal);
      } catch (error) {
        if (!signal.aborted) throw error;
      }
      if (!signal.aborted) await controller.start();
    },
    async close() {
      closing.abort();
      await Promise.all([controller.close(), maintaining]);
    },
  };
}
