/** Builds the pod of a placement driver (PD) member. */
import { pdSettings } from "../api/index.js";
import type { Pod } from "../kube/index.js";
import { memberAddress, serviceAddress } from "./identity.js";
import { PLUGINS_DIRECTORY, buildPod, type PodInput } from "./pod.js";

export interface PdPodInput extends PodInput {
  /** This member bootstraps PD instead of joining. */
  readonly isFirst: boolean;
  /** Some store or member has served, so a PD that bootstraps now starts with its data marked as lost. */
  readonly hasServed: boolean;
  /** This member has served, so on an empty volume it must exit instead of reinitializing. */
  readonly isInitialised: boolean;
  /** A new cluster starts closed to clients, if its image can do that. */
  readonly awaitsRestore?: boolean;
  /** Its data comes from backups, so an image that cannot start closed must not start a new cluster at all. */
  readonly requiresRestore?: boolean;
  /** Names of the other members. */
  readonly others: readonly string[];
}

/** Whether the pod's member was started to join others, not to bootstrap PD. */
export function joinsOthers(pod: Pod): boolean {
  return (
    pod.spec?.containers.find(({ name }) => name === "pd")?.args?.some((arg) => arg.startsWith("--join=")) === true
  );
}

export function buildPdPod(input: PdPodInput): Pod {
  const { cluster, desired, isFirst, isInitialised, hasServed, others } = input;
  const join = [...others.map((other) => memberAddress(cluster, "pd", other)), serviceAddress(cluster, "pd")];
  const { configMap, paths = [] } = desired.plugins;
  const plugins = configMap === undefined ? paths : [...paths, PLUGINS_DIRECTORY];
  // An older image ignores RHEA_AWAIT_RESTORE, but refuses this flag. Passing the flag only to a new cluster keeps it
  // from starting empty, while an existing cluster keeps running.
  const awaitRestore = input.requiresRestore === true && !hasServed ? true : undefined;
  const settings = { join: isFirst ? undefined : join, ...pdSettings(desired), plugins, awaitRestore };
  // What an empty volume means. `existing`: the disk is lost, so exit. `lost`: bootstrap a PD that must be rebuilt from
  // the stores. `new`: bootstrap or join as usual.
  const initialState = isInitialised ? "existing" : isFirst && hasServed ? "lost" : "new";
  return buildPod({ ...input, component: "pd", hasLogVolume: false, plugins: configMap, settings, initialState });
}
