import type { KeyspaceAdmin } from "@rhea/client";
import { isRheaReady } from "../observe/readiness.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import { ReconcilerState } from "../reconciler-state.js";
import { canPollPd, pdAdmin } from "../observe/pd-connection.js";

type Deps = Parameters<typeof pdAdmin>[0];

/**
 * Caches one admin connection per cluster for all its keyspaces. The cluster reconciler has its own, which it drops at
 * every failure.
 */
export class Connections {
  readonly #deps: Deps;
  readonly #clusters = new Map<string, { readonly podAddresses: string; readonly reconcilerState: ReconcilerState }>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Undefined if the cluster is not running, so that hundreds of keyspaces do not each wait for a timeout. */
  to(objects: ClusterObjects): KeyspaceAdmin | undefined {
    const { key, identity, pods } = objects;
    const stores = [...pods.store.values()];
    if (!canPollPd(this.#deps, objects) || !stores.some(isRheaReady)) return undefined;
    // A channel keeps the address that a store's pod had when it was opened.
    const podAddresses = [
      identity.uid,
      ...stores.map(({ metadata, status }) => `${metadata?.name ?? ""}=${status?.podIP ?? ""}`).sort(),
    ].join();
    let known = this.#clusters.get(key);
    if (known?.podAddresses !== podAddresses) {
      this.drop(key);
      known = { podAddresses, reconcilerState: new ReconcilerState(identity.uid) };
      this.#clusters.set(key, known);
    }
    return pdAdmin(this.#deps, objects, known.reconcilerState).keyspaces;
  }

  /** @param key `namespace/name` of a cluster */
  drop(key: string): void {
    this.#clusters.get(key)?.reconcilerState.dropPd();
    this.#clusters.delete(key);
  }

  close(): void {
    for (const key of [...this.#clusters.keys()]) this.drop(key);
  }
}
