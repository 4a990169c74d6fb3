/** Which of PD's settings and users a cluster restore applies. */
import { CLUSTER_SETTINGS, type ClusterConfigInit } from "@rhea/proto";

type SettingName = keyof typeof CLUSTER_SETTINGS;

/** These describe a deployment. The source's values could leave a smaller target unhealthy, or without repairs. */
const DEPLOYMENT_SETTINGS: readonly SettingName[] = [
  "replicas",
  "learners",
  "repair",
  "locationLabels",
  "isolationLevel",
  "schedulingPaused",
];

export interface SettingsPlan {
  /** Only what differs from the target. */
  readonly config: ClusterConfigInit;
  readonly warnings: readonly string[];
}

/**
 * `users` is the newest list known, or undefined if the target's list is to stay. It is applied only to a target
 * without users: the two lists are never merged.
 */
export function planSettings(
  archived: ClusterConfigInit | undefined,
  users: ClusterConfigInit["users"],
  target: ClusterConfigInit,
): SettingsPlan {
  if (archived === undefined)
    return { config: {}, warnings: ["the backup has no settings or users, because PD was down when it was taken"] };
  const names = Object.keys(CLUSTER_SETTINGS) as SettingName[];
  const differing = names.filter((name) => (archived[name] ?? target[name]) !== target[name]);
  const applied = differing.filter((name) => !DEPLOYMENT_SETTINGS.includes(name));
  const config: ClusterConfigInit = Object.fromEntries(applied.map((name) => [name, archived[name]]));
  const warnings = differing
    .filter((name) => DEPLOYMENT_SETTINGS.includes(name))
    .map((name) => `${name} stays ${JSON.stringify(target[name])}; the backup has ${JSON.stringify(archived[name])}`);
  const ownUsers = new Set(target.users?.list?.map(({ name }) => name));
  const missing = (users?.list ?? []).map(({ name }) => name).filter((name) => !ownUsers.has(name));
  if (missing.length === 0) return { config, warnings };
  if (ownUsers.size === 0) return { config: { ...config, users }, warnings };
  return { config, warnings: [...warnings, `the cluster keeps its own users; not restored: ${missing.join(", ")}`] };
}
