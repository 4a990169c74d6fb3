/** Administrative keyspace operations at this store, and the cached lookups that authenticating a TLS client needs. */
import { RheaError, randomClusterId, sleep, type ErrorCode } from "@rhea/common";
import {
  DEFAULT_KEYSPACE,
  KeyspaceAction,
  KeyspaceInfo,
  KeyspaceMethods,
  ManageKeyspaceRequest,
  keyspaceNameProblem,
  toBytes,
  type ManageKeyspaceRequestInit,
} from "@rhea/proto";
import type { Host } from "../host.js";
import { checkManagement } from "../state/manage.js";
import { CODE, ERRORS, EtcdError, isOneOf } from "../status.js";
import { callUnary, type Route } from "./internal-calls.js";

const PLACING = { limitMs: 20_000, pauseMs: 50 } as const;
/** Unauthenticated peers can name any keyspace, so lookups are limited in number and cached. */
const LOOKUPS = { maxConcurrent: 1_024, cacheMs: 500 } as const;

/** `internal` is etcd's code for a malformed request. A code that is not listed becomes UNAVAILABLE. */
const RHEA_CODES: Readonly<Record<number, ErrorCode>> = {
  [CODE.invalidArgument]: "INVALID_ARGUMENT",
  [CODE.internal]: "INVALID_ARGUMENT",
  [CODE.unimplemented]: "VERSION_UNSUPPORTED",
  [CODE.notFound]: "NOT_FOUND",
  [CODE.alreadyExists]: "ALREADY_EXISTS",
  [CODE.failedPrecondition]: "OPERATION_REFUSED",
};

export class Management {
  readonly #host: Host;
  readonly #routeTo: (keyspace: string) => Route;
  readonly #lookups = new Map<string, Promise<KeyspaceInfo>>();
  #creatingDefault: Promise<void> | undefined;

  constructor(host: Host, routeTo: (keyspace: string) => Route) {
    this.#host = host;
    this.#routeTo = routeTo;
  }

  /**
   * Sends a request to the keyspace's leader. A creation first waits for PD to make the region, in whose log it is then
   * proposed. Describing or deleting an absent keyspace succeeds. Rejects with a RheaError.
   */
  async manage(init: ManageKeyspaceRequestInit): Promise<KeyspaceInfo> {
    const bytes = toBytes(ManageKeyspaceRequest, init);
    const request = ManageKeyspaceRequest.decode(bytes);
    const { name, action } = request;
    const problem = keyspaceNameProblem(name);
    if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", problem);
    try {
      checkManagement(request);
      if (action === KeyspaceAction.KEYSPACE_CREATE) await this.#place(name);
      return KeyspaceInfo.decode(await callUnary(this.#routeTo(name), KeyspaceMethods.Manage.path, bytes));
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      const code = RHEA_CODES[error.code];
      if (!isOneOf(error, ERRORS.absent))
        throw new RheaError(code ?? "UNAVAILABLE", code ? error.message : `keyspace ${name}: ${error.message}; retry`);
      if (action === KeyspaceAction.KEYSPACE_DESCRIBE || action === KeyspaceAction.KEYSPACE_DELETE)
        return KeyspaceInfo.decode(toBytes(KeyspaceInfo, { name }));
      if (action === KeyspaceAction.KEYSPACE_CREATE)
        throw new RheaError("UNAVAILABLE", `keyspace ${name}: its region has gone again; retry`);
      throw new RheaError("NOT_FOUND", `keyspace ${name} does not exist`);
    }
  }

  /** Describes the keyspace from a short-lived cache. */
  async describeCached(name: string): Promise<KeyspaceInfo> {
    let lookup = this.#lookups.get(name);
    if (lookup === undefined) {
      if (this.#lookups.size >= LOOKUPS.maxConcurrent)
        throw new RheaError("SERVER_BUSY", "too many keyspaces are looked up");
      this.#lookups.set(name, (lookup = this.manage({ name })));
      const forget = () => this.#host.scheduler.setTimer(LOOKUPS.cacheMs, () => this.#lookups.delete(name));
      lookup.then(forget, forget);
    }
    return lookup;
  }

  /**
   * Concurrent callers share one attempt, and losing the race to another store counts as success. Rejects with an
   * EtcdError.
   */
  createDefault(): Promise<void> {
    const action = KeyspaceAction.KEYSPACE_CREATE;
    return (this.#creatingDefault ??= this.manage({
      name: DEFAULT_KEYSPACE,
      action,
      id: randomClusterId(this.#host.rng),
    })
      .then(
        () => undefined,
        (thrown: unknown) => {
          const { code, message } = RheaError.from(thrown);
          if (code === "ALREADY_EXISTS") return;
          throw new EtcdError(CODE.unavailable, `rhea: the keyspace ${DEFAULT_KEYSPACE} cannot be created: ${message}`);
        },
      )
      .finally(() => (this.#creatingDefault = undefined)));
  }

  async #place(name: string): Promise<void> {
    const { clock, scheduler } = this.#host;
    const endMs = clock.monotonicMs() + PLACING.limitMs;
    while (!(await this.#host.place(name))) {
      if (clock.monotonicMs() > endMs)
        throw new RheaError("UNAVAILABLE", `keyspace ${name}: PD has not made its region yet: see rheactl operations`);
      await sleep(scheduler, PLACING.pauseMs);
    }
  }
}
