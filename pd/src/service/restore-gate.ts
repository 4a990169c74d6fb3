/**
 * Closes a cluster to clients while it is being restored. The state is part of the bootstrap record, so a new cluster
 * can begin closed.
 */
import { RheaError, TaskQueue } from "@rhea/common";
import { CHECK_GATE, DRILL_MARK, PrimaryCheck, type PdBootstrapRecord, type SetRestoreRequest } from "@rhea/proto";
import type { Records } from "../metadata/index.js";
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
}

export class RestoreGate {
  readonly #pd: Dependencies;
  #state: RestoreState = { restore: null, restoredFrom: "" };
  #hasStandby: boolean;
  readonly #changes = new TaskQueue();

  constructor(pd: Dependencies, persisted: PdBootstrapRecord | undefined) {
    this.#pd = pd;
    this.#hasStandby = persisted?.hasStandby ?? false;
    if (persisted !== undefined) this.publish(persisted);
  }

  get state(): RestoreState {
    return this.#state;
  }

  /** Whether the stores start closed. Unlike their primary check, it is known while none of them is connected. */
  get hasStandby(): boolean {
    return this.#hasStandby;
  }

  /** What callers see. Stores that await their primary check close the cluster as a standby's gate does. */
  get effective(): RestoreState & { readonly primaryCheck: PrimaryCheck } {
    const { primaryCheck } = this.#pd.sessions;
    const closed = primaryCheck === PrimaryCheck.CHECK_PENDING ? CHECK_GATE : null;
    return { ...this.#state, restore: this.#state.restore ?? closed, primaryCheck };
  }

  /** Adopts a state that is durable, and notifies the stores. */
  publish({ restore, restoredFrom }: RestoreState): void {
    this.#state = { restore, restoredFrom };
    this.#pd.sessions.broadcastRestore(restore?.backup);
  }

  /** Begins or ends a restore, after all earlier requests; durable when it resolves. */
  change(request: SetRestoreRequest, wallMs: number): Promise<void> {
    return this.#changes.run(async () => {
      const { end, generation, hasStandby } = request;
      if (hasStandby !== null) return this.#confirmPrimary(hasStandby);
      const record = await this.#readRecord();
      if (end && generation > 0 && generation < record.gateGeneration) {
        const why = `the gate is at generation ${record.gateGeneration}, not ${generation}`;
        throw new RheaError("OPERATION_REFUSED", `${why}: is another backup agent running?`);
      }
      const state = nextState(record, request, wallMs);
      await this.#pd.records.saveBootstrap({
        ...record,
        ...state,
        ...(generation > record.gateGeneration && { gateGeneration: generation }),
      });
      this.publish(state);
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
