/**
 * ResourceQuota admission, with the API server's message.
 *
 * The operator recognizes a refusal by the words "exceeded quota" (`isQuotaRefusal`).
 */
import { RESOURCES, type Pod } from "@rhea/operator/kube";
import type { EventQueue } from "@rhea/testkit";
import type { ApiServer } from "./api-server.js";
import { refusal, type AnyResource } from "./requests.js";

export const QUOTA_RESOURCES = ["pods", "requests.cpu", "requests.memory", "persistentvolumeclaims"] as const;
type QuotaResource = (typeof QUOTA_RESOURCES)[number];

/** The quota controller releases a deleted object's usage after this delay. */
const RELEASE_MS = 300;

/** One quota for all namespaces. Amounts are in thousandths. */
export class Quota {
  readonly #server: ApiServer;
  readonly #hard = new Map<QuotaResource, number>();
  readonly #unreleased = new Set<{ readonly plural: string; readonly object: object }>();

  constructor(server: ApiServer, queue: EventQueue) {
    this.#server = server;
    server.onChange((entry) => {
      if (entry.type !== "DELETED" || this.#hard.size === 0) return;
      this.#unreleased.add(entry);
      queue.plan(RELEASE_MS, () => this.#unreleased.delete(entry));
    });
    server.webhooks.push((kind, object, operation) => {
      for (const [name, hard] of this.#hard) {
        if (operation !== "CREATE" || kind !== kindOf(name).kind) continue;
        const [requested, used] = [usageOf(object, name), sum(this.#usages(name))];
        if (used + requested <= hard) continue;
        const amounts = `requested: ${name}=${requested}m, used: ${name}=${used}m, limited: ${name}=${hard}m`;
        throw refusal(`create ${kind}`, 403, "Forbidden", `exceeded quota: team, ${amounts}`);
      }
      return object;
    });
  }

  /** Limits a resource to its present usage plus that of `spare` of the largest objects, which may be negative. */
  limit(name: QuotaResource, spare: number): void {
    const usages = this.#usages(name);
    this.#hard.set(name, sum(usages) + spare * Math.max(0, ...usages));
  }

  clear(): void {
    this.#hard.clear();
  }

  #usages(name: QuotaResource): number[] {
    const deleted = [...this.#unreleased].filter(({ plural }) => plural === kindOf(name).plural);
    return [...this.#server.list(kindOf(name)), ...deleted.map(({ object }) => object)].map((each) =>
      usageOf(each, name),
    );
  }
}

function kindOf(name: QuotaResource): AnyResource {
  return name === "persistentvolumeclaims" ? RESOURCES.persistentVolumeClaims : RESOURCES.pods;
}

function usageOf(object: object, name: QuotaResource): number {
  const [, resource] = name.split(".");
  if (resource === undefined) return 1000;
  const { containers = [] } = (object as Pod).spec ?? {};
  return sum(containers.map(({ resources }) => thousandths(resources?.requests?.[resource])));
}

function thousandths(quantity = "0"): number {
  const unit = { m: 1, "": 1000, Mi: 1000 * 2 ** 20, Gi: 1000 * 2 ** 30 }[quantity.replace(/^\d+/, "")];
  if (unit === undefined) throw new Error(`the simulated quota does not support the quantity ${quantity}`);
  return Number.parseInt(quantity, 10) * unit;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
