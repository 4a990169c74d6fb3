/**
 * Closes a cluster to clients while it is being restored, and records which restores may write. The state is part of
 * the bootstrap record, so a new cluster can begin closed.
 */
import { RheaError, TaskQueue } from "@rhea/common";
import { CHECK_GATE, DRILL_MARK, PrimaryCheck, RestoreStep } from "@rhea/proto";
import type { ClaimRestoreRequest, PdBootstrapRecord, RestoreClaim, SetRestoreRequest } from "@rhea/proto";
import type { IdAllocator, Records } from "../metadata/index.js";
import {
  activeEpochs,
  hasFinished,
  requireActive,
  withClaim,
  withoutAnyClaim,
  withoutClaim,
} from "./restore-claims.js";
import type { SessionTable } from "./sessions.js";

const MAX_BACKUP_LENGTH = 4_096;

/**
 * `restore` is null while the cluster is open. Its `backup` is empty if the cluster was bootstrapped closed and no
 * restore has begun. `restoredFrom` names the backup of a finished restore, for the operator and the backup agent.
 */
type RestoreState = Pick<PdBootstrapRecord, "restore" | "restoredFrom">;

interface Dependencies {
  readonly records: Records;
  readonly sessions: SessionTable;
  /** Epochs are IDs, which rise across leaders. */
  readonly ids: IdAllocator;
}

export class RestoreGate {
  readonly #pd: Dependencies;
  #state: RestoreState = { restore: null, restoredFrom: "" };
  #claims: readonly RestoreClaim[] = [];
  #hasStandby: boolean;
  readonly #changes = new TaskQueue();

  constructor(pd: Dependencies, persisted: PdBootstrapRecord | undefined) {
    this.#pd = pd;
    this.#hasStandby = persisted?.hasStandby ?? false;
    if (persisted !== undefined) this.publish(persisted, persisted.restoreClaims);
  }

  get state(): RestoreState {
    return this.#state;
  }

  /** Whether the stores start closed. Unlike their primary check, it is known while none of them is connected. */
  get hasStandby(): boolean {
    return this.#hasStandby;
  }

  /** What callers see. Stores that await their primary check close the cluster as a standby's gate does. */
  get effective(): RestoreState & { readonly primaryCheck: PrimaryCheck; readonly restoreEpochs: number[] } {
    const { primaryCheck } = this.#pd.sessions;
    const closed = primaryCheck === PrimaryCheck.CHECK_PENDING ? CHECK_GATE : null;
    return {
      ...this.#state,
      restore: this.#state.restore ?? closed,
      primaryCheck,
      restoreEpochs: activeEpochs(this.#claims),
    };
  }

  /** Adopts a state that is durable, and notifies the stores. */
  publish({ restore, restoredFrom }: RestoreState, claims = this.#claims): void {
    this.#state = { restore, restoredFrom };
    this.#claims = claims;
    this.#pd.sessions.broadcastRestore({ isRestoring: restore !== null, restoreEpochs: activeEpochs(claims) });
  }

  /** Throws OPERATION_REFUSED for the request of a superseded restore. `epoch` is 0 for other requests. */
  requireCurrent(epoch: number): void {
    if (epoch !== 0) requireActive(this.#claims, epoch);
  }

  /** Issues an epoch, or makes or ends a claim, after all earlier requests; durable when it resolves. */
  claim({ step, epoch, start, end }: ClaimRestoreRequest): Promise<number> {
    return this.#changes.run(async () => {
      if (step === RestoreStep.RESTORE_NEW_EPOCH) return this.#pd.ids.allocate(1);
      if (!this.#pd.ids.wasAllocated(epoch)) throw new RheaError("INVALID_ARGUMENT", `PD has issued no epoch ${epoch}`);
      const record = await this.#readRecord();
      let claims: readonly RestoreClaim[] = record.restoreClaims;
      if (step === RestoreStep.RESTORE_CLAIM) {
        if (record.restore !== null && start.length + end.length > 0)
          throw new RheaError("OPERATION_REFUSED", "the cluster was closed meanwhile, for a restore or as a standby");
        claims = withClaim(claims, { epoch, start, end });
      } else if (!hasFinished(claims, epoch)) {
        requireActive(claims, epoch);
        claims = withoutClaim(claims, epoch, await this.#pd.ids.allocate(1));
      }
      await this.#pd.records.saveBootstrap({ ...record, restoreClaims: claims });
      this.publish(record, claims);
      return epoch;
    });
  }

  /** Begins or ends a restore, after all earlier requests; durable when it resolves. */
  change(request: SetRestoreRequest, wallMs: number): Promise<void> {
    return this.#changes.run(async () => {
      const { end, generation, hasStandby, restoreEpoch } = request;
      if (hasStandby !== null) return this.#confirmPrimary(hasStandby);
      const record = await this.#readRecord();
      if (end && generation > 0 && generation < record.gateGeneration) {
        const why = `the gate is at generation ${record.gateGeneration}, not ${generation}`;
        throw new RheaError("OPERATION_REFUSED", `${why}: is another backup agent running?`);
      }
      if (restoreEpoch !== 0) {
        if (end && hasFinished(record.restoreClaims, restoreEpoch)) return;
        requireActive(record.restoreClaims, restoreEpoch);
      }
      const state = nextState(record, request, wallMs);
      // A plan that was made for the closed cluster would overwrite what clients write from now on.
      const endsClaims = end && record.restore !== null;
      const restoreClaims = endsClaims
        ? withoutAnyClaim(restoreEpoch, await this.#pd.ids.allocate(1))
        : record.restoreClaims;
      await this.#pd.records.saveBootstrap({
        ...record,
        ...state,
        restoreClaims,
        ...(generation > record.gateGeneration && { gateGeneration: generation }),
      });
      this.publish(state, restoreClaims);
    });
  }

  async #confirmPrimary(hasStandby: boolean): Promise<void> {
    if (hasStandby !== this.#hasStandby) {
      await this.#pd.records.saveBootstrap({ ...(await this.#readRecord()), hasStandby });
      this.#hasStandby = hasStandby;
    }
    this.#pd.sessions.broadcastPrimaryCheck(hasStandby ? PrimaryCheck.CHECK_PASSED : PrimaryCheck.CHECK_NOT_NEEDED);
  }

  async #readRecord(): Promise<PdBootstrapRecord> {
    const record = await this.#pd.records.readBootstrap();
    if (record === undefined) throw new RheaError("SERVER_BUSY", "the cluster has no store yet: retry");
    return record;
  }
}

/**
 * Only a request that names the same backup may resume or end an unfinished restore, unless it is forced. That keeps
 * two backups from being mixed, and clients from seeing half of one. Repeating a request changes nothing.
 */
function nextState(state: RestoreState, request: SetRestoreRequest, wallMs: number): RestoreState {
  const { restore, restoredFrom } = state;
  const { backup, end, force } = request;
  if ((backup === "" && !end) || backup.length > MAX_BACKUP_LENGTH)
    throw new RheaError("INVALID_ARGUMENT", `a backup's name needs 1 to ${MAX_BACKUP_LENGTH} characters`);
  if (restore !== null && restore.backup !== "" && restore.backup !== backup && !force)
    throw new RheaError("OPERATION_REFUSED", `a restore of ${restore.backup} is unfinished: run that restore again`);
  if (end && request.isDrill) return { restore: null, restoredFrom: DRILL_MARK };
  if (end) return { restore: null, restoredFrom: restore?.backup === backup ? backup : restoredFrom };
  return {
    restore: { backup, since: restore?.since ?? Math.floor(wallMs), atBootstrap: restore?.atBootstrap ?? false },
    restoredFrom: "",
  };
}
