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
  /** A new cluster starts closed to clients. */
  readonly awaitsRestore?: boolean;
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
  const settings = { join: isFirst ? undefined : join, ...pdSettings(desired), plugins };
  // What an empty volume means. `existing`: the disk is lost, so exit. `lost`: bootstrap a PD that must be rebuilt from
  // the stores. `new`: bootstrap or join as usual.
  const initialState = isInitialised ? "existing" : isFirst && hasServed ? "lost" : "new";
  return buildPod({ ...input, component: "pd", hasLogVolume: false, plugins: configMap, settings, initialState });
}
