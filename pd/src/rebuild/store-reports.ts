/** What stores say to a PD that has lost its records: who they are, which peers they hold, which regions they lead, which stores they know. */
import type { ErrorInit, HeldPeer, PdToStoreInit, StoreLearners, StoreToPd } from "@rhea/proto";
import {
  identityFromProto,
  regionFromProto,
  storeToProto,
  type RegionDescriptor,
  type StoreIdentity,
} from "../cluster/index.js";

/** One connected store's words. */
export interface Testimony {
  readonly store: StoreIdentity;
  /** Every peer in its log, whatever its role or state. */
  readonly held: readonly HeldPeer[];
  /** Regions that it leads. */
  readonly led: ReadonlyMap<number, RegionDescriptor>;
  /** Pairs of regions that it has reported as merging with each other. */
  readonly merges?: ReadonlyMap<number, number>;
  /** The stores of its address book. */
  readonly knows: readonly StoreIdentity[];
  /** The cluster's feature level, as far as it knows; 0: it did not say. */
  readonly featureLevel: number;
  /** It holds or ever held a region. */
  readonly hasHistory: boolean;
  /** What PD last told it of learners; absent: it did not say. */
  readonly learners?: StoreLearners;
}

/** The sending side of a store's stream. */
interface Line {
  send(message: PdToStoreInit): unknown;
  close(): void;
}

interface Speaker extends Testimony {
  readonly line: Line;
  held: readonly HeldPeer[];
  readonly led: Map<number, RegionDescriptor>;
  readonly merges: Map<number, number>;
  knows: readonly StoreIdentity[];
  featureLevel: number;
  hasHistory: boolean;
  learners?: StoreLearners;
}

/** The testimonies of all that are connected. A store that is away is known only by what others say. */
export class Testimonies {
  readonly #speakers = new Set<Speaker>();

  /** Takes up a store's stream. All hear where it is: without PD's records they may have lost each other's addresses. */
  open(store: StoreIdentity, line: Line): Speaker {
    for (const older of this.#speakers) if (older.store.uuid === store.uuid) this.#speakers.delete(older);
    const speaker: Speaker = {
      store,
      line,
      held: [],
      led: new Map(),
      merges: new Map(),
      knows: [],
      featureLevel: 0,
      hasHistory: false,
    };
    this.#speakers.add(speaker);
    for (const other of this.#speakers) {
      if (other !== speaker) other.line.send({ stores: [storeToProto(store, 0)] });
    }
    speaker.line.send({ stores: this.stores().map((each) => storeToProto(each, 0)) });
    return speaker;
  }

  /** Takes in one message of an open stream. */
  hear(speaker: Speaker, message: StoreToPd): void {
    if (message.fullRound) {
      speaker.held = message.heldPeers;
      speaker.led.clear();
      const ids = new Set(message.heldPeers.map(({ regionId }) => regionId));
      for (const regionId of speaker.merges.keys()) if (!ids.has(regionId)) speaker.merges.delete(regionId);
    }
    speaker.featureLevel = Math.max(speaker.featureLevel, message.featureLevel);
    speaker.hasHistory ||= message.hasHistory || message.heldPeers.length > 0;
    if (message.learners !== null) speaker.learners = message.learners;
    if (message.knownStores.length > 0) speaker.knows = message.knownStores.map(identityFromProto);
    for (const { region, mergingWith } of message.regions) {
      if (region !== null && mergingWith !== 0) speaker.merges.set(region.regionId, mergingWith);
      if (region?.epoch !== null && region !== null) speaker.led.set(region.regionId, regionFromProto(region));
    }
  }

  close(speaker: Speaker): void {
    this.#speakers.delete(speaker);
  }

  /** Ends all streams: the stores connect again and register. */
  closeAll(error: ErrorInit): void {
    for (const { line } of this.#speakers) {
      line.send({ error });
      line.close();
    }
    this.#speakers.clear();
  }

  all(): readonly Testimony[] {
    return [...this.#speakers];
  }

  stores(): readonly StoreIdentity[] {
    return this.all().map(({ store }) => store);
  }
}
