/**
 * The planner's copy of PD's isolation rule: no two voters of a region may share a failure domain at
 * `regions.isolationLevel`.
 */
import { labelNames } from "@rhea/proto";
import { EMPTY_PLAN, blocked, type PlanPart } from "./action.js";
import type { Context } from "./store-health.js";
import type { PdConfig, PdStore } from "./observed.js";

/**
 * Whether the rule allows a voter on `store`, given voters on `others`. PD enforces it; this only avoids requests that
 * PD would reject. A store without the level's label is never allowed. Equal values count as different domains if a
 * wider label differs, such as rack 1 in two zones.
 */
export function isIsolated(store: PdStore, others: readonly PdStore[], config: PdConfig): boolean {
  const { isolationLevel: level = "", locationLabels = "" } = config;
  if (level === "") return true;
  const labels = labelNames(locationLabels);
  const differsIn = (other: PdStore, label: string) => {
    const [value, otherValue] = [store.labels[label], other.labels[label]];
    return value !== undefined && otherValue !== undefined && value !== otherValue;
  };
  const wider = labels.slice(0, labels.indexOf(level));
  const isInOtherDomain = (other: PdStore) =>
    other.labels[level] !== store.labels[level] || wider.some((label) => differsIn(other, label));
  return store.labels[level] !== undefined && others.every(isInOtherDomain);
}

/**
 * The stores without which there would be fewer domains than a region has voters. Draining one would never finish.
 * They are the given objects, which callers compare by identity.
 */
export function soleInDomain(stores: readonly PdStore[], config: PdConfig): readonly PdStore[] {
  if ((config.isolationLevel ?? "") === "") return [];
  const domains: PdStore[] = [];
  for (const store of stores) if (isIsolated(store, domains, config)) domains.push(store);
  if (domains.length > config.replicas) return [];
  return domains.filter((store) =>
    isIsolated(
      store,
      stores.filter((other) => other !== store),
      config,
    ),
  );
}

/** Reports the first region for which PD cannot meet the isolation level: the others have the same cause, as a rule. */
export function checkIsolation({ view }: Context): PlanPart {
  const region = view?.regions.find(({ isolationProblem = "" }) => isolationProblem !== "");
  return region === undefined ? EMPTY_PLAN : blocked(`region ${region.regionId}`, region.isolationProblem ?? "");
}
