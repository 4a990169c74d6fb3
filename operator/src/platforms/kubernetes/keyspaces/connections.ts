import type { KeyspaceAdmin } from "@rhea/client";
import { isRheaReady } from "../readiness.js";
import type { ClusterObjects } from "../cluster-objects.js";
import { ReconcilerState } from "../reconciler-state.js";
import { canAnswer, pdCalls } from "../pd-connection.js";

type Deps = Parameters<typeof pdCalls>[0];

/** Caches one admin connection per cluster for all its keyspaces. The cluster reconciler has its own, which it drops at every failure. */
export class Connections {
  readonly #deps: Deps;
  readonly #clusters = new Map<string, { readonly places: string; readonly memory: ReconcilerState }>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Undefined if the cluster is not running, so that hundreds of keyspaces do not each wait for a timeout. */
  to(objects: ClusterObjects): KeyspaceAdmin | undefined {
    const { key, identity, pods } = objects;
    const stores = [...pods.store.values()];
    if (!canAnswer(this.#deps, objects) || !stores.some(isRheaReady)) return undefined;
    // A channel keeps the address that a store's pod had when it was opened.
    const places = [
      identity.uid,
      ...stores.map(({ metadata, status }) => `${metadata?.name ?? ""}=${status?.podIP ?? ""}`).sort(),
    ].join();
    let known = this.#clusters.get(key);
    if (known?.places !== places) {
      this.drop(key);
      known = { places, memory: new ReconcilerState(identity.uid) };
      this.#clusters.set(key, known);
    }
    return pdCalls(this.#deps, objects, known.memory).keyspaces;
  }

  /** @param key `namespace/name` of a cluster */
  drop(key: string): void {
    this.#clusters.get(key)?.memory.dropPd();
    this.#clusters.delete(key);
  }

  close(): void {
    for (const key of [...this.#clusters.keys()]) this.drop(key);
  }
}
