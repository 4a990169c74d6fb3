/**
 * Closes a cluster to clients while it is being restored. The state is part of the bootstrap record, so a new cluster
 * can begin closed.
 */
import { RheaError, TaskQueue } from "@rhea/common";
import { RAISE_LEVEL, type PdBootstrapRecord, type SetRestoreRequest } from "@rhea/proto";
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
  featureLevel(): number;
}

export class RestoreGate {
  readonly #pd: Dependencies;
  #state: RestoreState = { restore: null, restoredFrom: "" };
  readonly #changes = new TaskQueue();

  constructor(pd: Dependencies, persisted: RestoreState | undefined) {
    this.#pd = pd;
    if (persisted !== undefined) this.publish(persisted);
  }

  get state(): RestoreState {
    return this.#state;
  }

  /** Adopts a state that is durable, and notifies the stores. */
  publish({ restore, restoredFrom }: RestoreState): void {
    this.#state = { restore, restoredFrom };
    this.#pd.sessions.broadcastRestoring(restore !== null);
  }

  /** Begins or ends a restore, after all earlier requests; durable when it resolves. */
  change(request: SetRestoreRequest, wallMs: number): Promise<void> {
    return this.#changes.run(async () => {
      const record = await this.#pd.records.readBootstrap();
      if (record === undefined) throw new RheaError("SERVER_BUSY", "the cluster has no store yet: retry");
      const { end, generation } = request;
      if (end && generation > 0 && generation < record.gateGeneration) {
        const why = `the gate is at generation ${record.gateGeneration}, not ${generation}`;
        throw new RheaError("OPERATION_REFUSED", `${why}: is another backup agent running?`);
      }
      const state = nextState(record, request, this.#pd.featureLevel(), wallMs);
      await this.#pd.records.saveBootstrap({
        ...record,
        ...state,
        ...(generation > record.gateGeneration && { gateGeneration: generation }),
      });
      this.publish(state);
    });
  }
}

/**
 * Only a request that names the same backup may resume or end an unfinished restore, unless it is forced. That keeps
 * two backups from being mixed, and clients from seeing half of one. Repeating a request changes nothing.
 */
function nextState(state: RestoreState, request: SetRestoreRequest, level: number, wallMs: number): RestoreState {
  const { restore, restoredFrom } = state;
  const { backup, end, force } = request;
  if ((backup === "" && !end) || backup.length > MAX_BACKUP_LENGTH)
    throw new RheaError("INVALID_ARGUMENT", `a backup's name needs 1 to ${MAX_BACKUP_LENGTH} characters`);
  if (restore !== null && restore.backup !== "" && restore.backup !== backup && !force)
    throw new RheaError("OPERATION_REFUSED", `a restore of ${restore.backup} is unfinished: run that restore again`);
  if (end) return { restore: null, restoredFrom: restore?.backup === backup ? backup : restoredFrom };
  if (restore === null && level < RAISE_LEVEL) {
    const why = `restores need feature level ${RAISE_LEVEL}, the cluster is at ${level}`;
    throw new RheaError("VERSION_UNSUPPORTED", `${why}: upgrade all stores and PD members`);
  }
  return {
    restore: { backup, since: restore?.since ?? Math.floor(wallMs), atBootstrap: restore?.atBootstrap ?? false },
    restoredFrom: "",
  };
}
