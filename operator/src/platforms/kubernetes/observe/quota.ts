import { quantityValue } from "@rhea/resources";
import { quotaAmounts, type Pod } from "../../../kube/index.js";

/**
 * Whether an error is a ResourceQuota's refusal of a pod that will fit once `old` is deleted. A dry run counts both
 * pods. The amounts are parsed from the API server's message, so the operator needs no permission to read quotas. Any
 * other message gives false.
 */
export function fitsQuotaWithout(old: Pod, message: string): boolean {
  const [requested, used, limited] = quotaAmounts(message)?.map(amountsOf) ?? [];
  if (requested === undefined || used === undefined || limited === undefined) return false;
  return [...requested].every(
    ([name, amount]) => (used.get(name) ?? 0) - usageOf(old, name) + amount <= (limited.get(name) ?? 0),
  );
}

/** Amounts are in thousandths, so that sums of CPU are exact. */
function milli(quantity = "0"): number {
  return Math.round(quantityValue(quantity) * 1000);
}

function amountsOf(list: string): ReadonlyMap<string, number> {
  const pairs = list.split(",").map((pair) => pair.split("="));
  return new Map(pairs.map(([name = "", quantity]) => [name, milli(quantity)]));
}

/**
 * What a pod counts against a quota: the sum of its containers and sidecars, or its largest init container if that is
 * more.
 */
function usageOf({ spec }: Pod, name: string): number {
  if (name === "pods" || name === "count/pods") return milli("1");
  const kind = name.startsWith("limits.") ? "limits" : "requests";
  const resource = name.replace(/^(limits|requests)\./, "");
  const { containers = [], initContainers = [] } = spec ?? {};
  const amounts = (list: typeof containers) => list.map(({ resources }) => milli(resources?.[kind]?.[resource]));
  const running = amounts([...containers, ...initContainers.filter(({ restartPolicy }) => restartPolicy === "Always")]);
  return Math.max(
    running.reduce((sum, amount) => sum + amount, 0),
    ...amounts(initContainers),
  );
}
