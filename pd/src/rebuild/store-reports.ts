/**
 * Collects what stores report to a PD that has lost its metadata: their identity, peers, led regions and known stores.
 * A rebuild uses these reports.
 *
 * There is one report per store uuid, not per id, because a PD without its metadata may have issued an id twice. A
 * report exists only in memory, and only while its stream is open.
 */
import type { ErrorInit, HeldPeer, PdToStoreInit, StoreLearners, StoreToPd } from "@rhea/proto";
import {
  identityFromProto,
  regionFromProto,
  storeToProto,
  type RegionDescriptor,
  type StoreIdentity,
} from "../cluster/index.js";

/** What one connected store has reported. */
export interface StoreReport {
  readonly store: StoreIdentity;
  /** Every peer in its log, whatever its role or state. */
  readonly held: readonly HeldPeer[];
  /** The regions that it has reported as their leader since its last full heartbeat. It may have lost some since. */
  readonly led: ReadonlyMap<number, RegionDescriptor>;
  /** Pairs of regions that it has reported as merging with each other. */
  readonly merges?: ReadonlyMap<number, number>;
  /** The other stores that it knows. */
  readonly knownStores: readonly StoreIdentity[];
  /** The cluster's feature level, as far as it knows; 0: it did not say. */
  readonly featureLevel: number;
  /** It holds or ever held a region. */
  readonly hasHistory: boolean;
  /** PD had closed the cluster for a restore, as far as the store knows. */
  readonly isRestoring?: boolean;
  /** The learner settings that it last received from PD; absent: not reported. */
  readonly learners?: StoreLearners;
}

/** The sending side of a store's stream. */
interface Stream {
  send(message: PdToStoreInit): unknown;
  close(): void;
}

interface Reporter extends StoreReport {
  readonly stream: Stream;
  held: readonly HeldPeer[];
  readonly led: Map<number, RegionDescriptor>;
  readonly merges: Map<number, number>;
  knownStores: readonly StoreIdentity[];
  featureLevel: number;
  hasHistory: boolean;
  isRestoring?: boolean;
  learners?: StoreLearners;
}

/** The reports of all connected stores. */
export class StoreReports {
  readonly #reporters = new Set<Reporter>();

  /** Registers a store's stream, and broadcasts its address: without PD's metadata, stores may not find each other. */
  open(store: StoreIdentity, stream: Stream): Reporter {
    for (const older of this.#reporters) if (older.store.uuid === store.uuid) this.#reporters.delete(older);
    const reporter: Reporter = {
      store,
      stream,
      held: [],
      led: new Map(),
      merges: new Map(),
      knownStores: [],
      featureLevel: 0,
      hasHistory: false,
    };
    this.#reporters.add(reporter);
    for (const other of this.#reporters) {
      if (other !== reporter) other.stream.send({ stores: [storeToProto(store, 0)] });
    }
    reporter.stream.send({ stores: this.stores().map((each) => storeToProto(each, 0)) });
    return reporter;
  }

  /** Records one message of an open stream. */
  onMessage(reporter: Reporter, message: StoreToPd): void {
    if (message.fullRound) {
      reporter.held = message.heldPeers;
      reporter.led.clear();
      const ids = new Set(message.heldPeers.map(({ regionId }) => regionId));
      for (const regionId of reporter.merges.keys()) if (!ids.has(regionId)) reporter.merges.delete(regionId);
    }
    reporter.featureLevel = Math.max(reporter.featureLevel, message.featureLevel);
    reporter.hasHistory ||= message.hasHistory || message.heldPeers.length > 0;
    if (message.isRestoring) reporter.isRestoring = true;
    if (message.learners !== null) reporter.learners = message.learners;
    if (message.knownStores.length > 0) reporter.knownStores = message.knownStores.map(identityFromProto);
    for (const { region, mergingWith } of message.regions) {
      if (region !== null && mergingWith !== 0) reporter.merges.set(region.regionId, mergingWith);
      if (region?.epoch !== null && region !== null) reporter.led.set(region.regionId, regionFromProto(region));
    }
  }

  close(reporter: Reporter): void {
    this.#reporters.delete(reporter);
  }

  /** Ends all streams: the stores connect again and register. */
  closeAll(error: ErrorInit): void {
    for (const { stream } of this.#reporters) {
      stream.send({ error });
      stream.close();
    }
    this.#reporters.clear();
  }

  all(): readonly StoreReport[] {
    return [...this.#reporters];
  }

  stores(): readonly StoreIdentity[] {
    return this.all().map(({ store }) => store);
  }
}
