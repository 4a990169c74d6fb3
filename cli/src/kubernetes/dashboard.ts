import type { CliEnvironment } from "../environment.js";
import { findRheaCluster, type KubeAccess } from "./cluster-objects.js";

/** `rheactl` commands that the plugin replaces with its own, which involve the operator. */
const PLUGIN_COMMANDS: Readonly<Record<string, string>> = {
  drain: "drain",
  "cancel-drain": "undo",
  recover: "recover",
};

/** What `kubectl rhea dashboard` adds to `rheactl dashboard`. */
export function dashboardOptions(kube: KubeAccess, name: string): NonNullable<CliEnvironment["dashboard"]> {
  const plugin = ["kubectl", "rhea", ...(kube.contextFlags ?? []), "-n", kube.namespace];
  return {
    name: `${kube.namespace}/${name}`,
    operatorStatus: async () => (await findRheaCluster(kube, name)).status,
    commandLine([command = "", ...args]) {
      const own = PLUGIN_COMMANDS[command];
      return [...plugin, ...(own === undefined ? ["ctl", name, command] : [own, name]), ...args];
    },
  };
}
