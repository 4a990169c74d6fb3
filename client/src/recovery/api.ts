/** The public types of a forced recovery. */

/** What to recover from. */
export interface RecoveryOptions {
  /**
   * Permanently lost stores, by name or id. By default `planRecovery` proposes those that are down, and `recover`
   * assumes none.
   */
  readonly lost?: readonly (string | number)[] | undefined;
  /** The volumes are copies of a running cluster, so all regions are reset. Implied if a store's disk may be stale. */
  readonly fromCopies?: boolean | undefined;
  /**
   * Added to region and keyspace revisions; at least 1. Default: 1,000,000 per second since the last surviving write,
   * plus 5 minutes.
   */
  readonly revisionMargin?: number | undefined;
  /** Added to sequences. Default: 10,000 per second since the last surviving write, plus 5 minutes. */
  readonly sequenceMargin?: number | undefined;
  /** A plan that was approved. If more would be reset or rebuilt by now, the call rejects with OPERATION_REFUSED. */
  readonly confirmed?: RecoveryPlan;
}

/** A store as a recovery finds it. */
export interface RecoveryStore {
  readonly storeId: number;
  readonly name: string;
  /**
   * `waiting`: its disk is not verified yet. `stale`: its disk was rejected, and will be accepted. `recovering`: it is
   * in recovery mode.
   */
  readonly state: "up" | "waiting" | "stale" | "recovering" | "lost";
  /** Whether it is lost and PD has recorded the loss of its disk. Any other lost store may only be starting. */
  readonly isDiskLost: boolean;
}

/** A region that is reset to one replica. Writes that this replica lacks are lost. */
export interface RecoveredRegion {
  readonly regionId: number;
  readonly startKey: Uint8Array;
  /** Empty: the end of the key space. */
  readonly endKey: Uint8Array;
  readonly voters: number;
  readonly survivingVoters: number;
  /** The store whose replica is kept. */
  readonly keptStoreId: number;
  /** The last log entry of that replica. */
  readonly lastIndex: number;
  /**
   * The time of that replica's last applied write, in ms; 0 if there is none. It comes from the region's clock, which
   * stops while the region is down, so the write may be more recent than this Unix time suggests.
   */
  readonly lastWriteMs: number;
}

/** What a recovery would do, or did. */
export interface RecoveryPlan {
  /** False if there is nothing to recover. */
  readonly isNeeded: boolean;
  readonly stores: readonly RecoveryStore[];
  /** In key order. */
  readonly regions: readonly RecoveredRegion[];
  /** Including those that stay as they are. */
  readonly regionCount: number;
  /** Whether regions with a quorum are reset too, because disks may be stale. */
  readonly resetsAll: boolean;
  /** Whether PD has lost its metadata, which is then rebuilt. */
  readonly rebuildsPd: boolean;
  readonly revisionMargin: number;
  readonly sequenceMargin: number;
}

/** Recovery from a lost quorum. It needs PD's leader and all surviving stores. */
export interface RecoveryAdmin {
  /**
   * Says what {@link RecoveryAdmin.recover} would do, and changes nothing. Rejects with OPERATION_REFUSED if some keys
   * have no surviving replica, a store named as lost is running, or another one is down; and with UNAVAILABLE without
   * PD.
   */
  planRecovery(options?: RecoveryOptions): Promise<RecoveryPlan>;
  /**
   * Bans the lost stores and resets regions without a quorum to their best surviving replica. **This can lose
   * acknowledged writes, or parts of transactions.** No store serves meanwhile, so call it again after a failure, and
   * never twice at once. Resolves when the stores have restarted; PD then adds replicas.
   */
  recover(options?: RecoveryOptions): Promise<RecoveryPlan>;
  /**
   * Takes the stores of an interrupted recovery out of recovery mode. Returns their names, and those of the stores that
   * did not answer. Rejects with OPERATION_REFUSED once the recovery may have changed PD or a replica.
   */
  abortRecovery(): Promise<{ readonly aborted: readonly string[]; readonly unreachable: readonly string[] }>;
}
