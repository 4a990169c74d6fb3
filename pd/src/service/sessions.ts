/**
 * PD's open heartbeat streams, one per store. Outgoing messages are batched, and sent once per event-loop iteration.
 *
 * Delivery is best effort: a message for a store without a stream is dropped, and so is the queue of a stream that
 * ends. Callers repeat steps until they are done, and send the stores, settings and members to each new session.
 */
import type { Scheduler } from "@rhea/common";
import {
  PrimaryCheck,
  type ClusterConfigInit,
  type DestroyPeerInit,
  type ErrorInit,
  type OperationStepInit,
  type PdMemberInit,
  type PdToStoreInit,
  type QuotaStateInit,
  type StoreInit,
  type StoreLearnersInit,
  type StoreToPd,
} from "@rhea/proto";
import { clusterCheck, inheritedCheck } from "./primary-check.js";

/** The sending side of a store's stream. */
export interface SessionStream {
  send(message: PdToStoreInit): unknown;
  /** Ends the stream after what was sent. */
  close(): void;
}

/** Receives a stream's messages once its store is accepted. */
export interface Listener {
  onMessage(message: StoreToPd): void;
  onClose(): void;
}

interface Outbox {
  steps: OperationStepInit[];
  stores: StoreInit[];
  destroy: DestroyPeerInit[];
  config: ClusterConfigInit | undefined;
  members: readonly PdMemberInit[];
  quotas?: QuotaStateInit;
}

/** One store process's stream. */
export interface Session {
  readonly storeId: number;
  readonly bootNonce: string;
  readonly stream: SessionStream;
}

interface OpenSession extends Session {
  outbox: Outbox | undefined;
  primaryCheck: PrimaryCheck;
}

interface RestoreNotice {
  /** Ordinary clients are refused. */
  readonly isRestoring: boolean;
  /** Of the restores that may write. */
  readonly restoreEpochs: readonly number[];
}

/** All sessions. Invariant: at most one per store; the newest wins. */
export class SessionTable {
  readonly #sessions = new Map<number, OpenSession>();
  readonly #dirty = new Set<OpenSession>();
  readonly #scheduler: Scheduler;
  readonly #featureLevel: () => number;
  readonly #learnersOf: (storeId: number) => StoreLearnersInit;
  /** By store. */
  readonly #slowCauses = new Map<number, string>();
  #timestampsEndMs = 0;
  #restore: RestoreNotice = { isRestoring: false, restoreEpochs: [] };
  #isScheduled = false;

  /** `learnersOf`: what goes to a store with the settings. */
  constructor(scheduler: Scheduler, featureLevel: () => number, learnersOf: (storeId: number) => StoreLearnersInit) {
    this.#learnersOf = learnersOf;
    this.#scheduler = scheduler;
    this.#featureLevel = featureLevel;
  }

  get size(): number {
    return this.#sessions.size;
  }

  get(storeId: number): Session | undefined {
    return this.#sessions.get(storeId);
  }

  /** Opens a session. An older one of the same store is closed, after sending it `error` if given. */
  open(session: Session, error: ErrorInit | undefined): void {
    const older = this.#sessions.get(session.storeId);
    if (older !== undefined) this.#end(older, error);
    this.#sessions.set(session.storeId, { ...session, outbox: undefined, primaryCheck: PrimaryCheck.CHECK_NOT_NEEDED });
  }

  /** Of all connected stores together. */
  get primaryCheck(): PrimaryCheck {
    return clusterCheck(this.#primaryChecks());
  }

  /** Call it right after `open`, with what the store has reported. `storeCount` includes stores that are down. */
  reportPrimaryCheck(storeId: number, check: PrimaryCheck, storeCount: number): void {
    const session = this.#sessions.get(storeId);
    if (session !== undefined) session.primaryCheck = check;
    const inherited = inheritedCheck(this.#primaryChecks(), storeCount);
    if (inherited !== undefined) this.broadcastPrimaryCheck(inherited);
  }

  broadcastPrimaryCheck(check: PrimaryCheck): void {
    for (const session of this.#sessions.values()) {
      if (session.primaryCheck !== check) this.#outbox(session.storeId);
      session.primaryCheck = check;
    }
  }

  #primaryChecks(): PrimaryCheck[] {
    return Array.from(this.#sessions.values(), ({ primaryCheck }) => primaryCheck);
  }

  /** Forgets a stream that closed. Returns false if it is not the store's present one. */
  closed(storeId: number, stream: SessionStream): boolean {
    const session = this.#sessions.get(storeId);
    if (session?.stream !== stream) return false;
    this.#dirty.delete(session);
    return this.#sessions.delete(storeId);
  }

  sendStep(storeId: number, step: OperationStepInit): void {
    this.#outbox(storeId)?.steps.push(step);
  }

  sendDestroy(storeId: number, destroy: DestroyPeerInit): void {
    this.#outbox(storeId)?.destroy.push(destroy);
  }

  sendStores(storeId: number, stores: readonly StoreInit[]): void {
    this.#outbox(storeId)?.stores.push(...stores);
  }

  sendConfig(storeId: number, config: ClusterConfigInit): void {
    const outbox = this.#outbox(storeId);
    if (outbox !== undefined) outbox.config = config;
  }

  sendQuotas(storeId: number, quotas: QuotaStateInit): void {
    const outbox = this.#outbox(storeId);
    if (outbox !== undefined) outbox.quotas = quotas;
  }

  sendMembers(storeId: number, members: readonly PdMemberInit[]): void {
    const outbox = this.#outbox(storeId);
    if (outbox !== undefined) outbox.members = members;
  }

  /** Tells a store why reads should avoid it, or "" if they need not; every message carries it. */
  sendSlowCause(storeId: number, cause: string): void {
    if (cause === (this.#slowCauses.get(storeId) ?? "")) return;
    this.#slowCauses.set(storeId, cause);
    this.#outbox(storeId);
  }

  /** Tells every store where PD's members are. */
  broadcastMembers(members: readonly PdMemberInit[]): void {
    for (const storeId of this.#sessions.keys()) this.sendMembers(storeId, members);
  }

  /** Sends changed store records to every store. */
  broadcastStores(stores: readonly StoreInit[]): void {
    for (const storeId of this.#sessions.keys()) this.sendStores(storeId, stores);
  }

  broadcastConfig(config: ClusterConfigInit): void {
    for (const storeId of this.#sessions.keys()) this.sendConfig(storeId, config);
  }

  broadcastQuotas(quotas: QuotaStateInit): void {
    for (const storeId of this.#sessions.keys()) this.sendQuotas(storeId, quotas);
  }

  /** Sends every store the feature level; every message carries it. */
  broadcastFeatureLevel(): void {
    for (const storeId of this.#sessions.keys()) this.#outbox(storeId);
  }

  /**
   * Sends every store the upper bound of issued timestamps, so that it survives a loss of PD's metadata. Every message
   * carries it.
   */
  broadcastTimestampsEnd(endMs: number): void {
    this.#timestampsEndMs = Math.max(this.#timestampsEndMs, endMs);
    for (const storeId of this.#sessions.keys()) this.#outbox(storeId);
  }

  /** Tells every store whom to serve; every message carries that. */
  broadcastRestore(restore: RestoreNotice): void {
    const { isRestoring, restoreEpochs } = this.#restore;
    if (restore.isRestoring === isRestoring && restore.restoreEpochs.join() === restoreEpochs.join()) return;
    this.#restore = restore;
    for (const storeId of this.#sessions.keys()) this.#outbox(storeId);
  }

  /** Sends the queued messages. It is scheduled whenever something is queued. */
  flush(): void {
    for (const session of this.#dirty) {
      const { outbox } = session;
      session.outbox = undefined;
      const learners = outbox?.config === undefined ? null : this.#learnersOf(session.storeId);
      const slowCause = this.#slowCauses.get(session.storeId) ?? "";
      const always = { featureLevel: this.#featureLevel(), timestampsEndMs: this.#timestampsEndMs, slowCause };
      const gate = { ...this.#restore, primaryCheck: session.primaryCheck };
      if (outbox !== undefined) session.stream.send({ ...outbox, learners, ...always, ...gate });
    }
    this.#dirty.clear();
  }

  /** Ends all sessions with an error. */
  closeAll(error: ErrorInit): void {
    for (const session of this.#sessions.values()) this.#end(session, error);
    this.#sessions.clear();
    this.#dirty.clear();
  }

  /**
   * Also schedules a message to the store. Calling it without adding anything sends the fields that every message has.
   */
  #outbox(storeId: number): Outbox | undefined {
    const session = this.#sessions.get(storeId);
    if (session === undefined) return undefined;
    session.outbox ??= { steps: [], stores: [], destroy: [], config: undefined, members: [] };
    this.#dirty.add(session);
    if (!this.#isScheduled) {
      this.#isScheduled = true;
      this.#scheduler.nextTurn(() => {
        this.#isScheduled = false;
        this.flush();
      });
    }
    return session.outbox;
  }

  #end(session: OpenSession, error: ErrorInit | undefined): void {
    this.#dirty.delete(session);
    if (error !== undefined) session.stream.send({ error });
    session.stream.close();
  }
}
