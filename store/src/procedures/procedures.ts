/**
 * The registry of this store's stored procedures. Before a call is proposed, it checks that the region's other stores
 * have the same code, so that a name and version mean the same under every leader. Apply does not use it, because
 * entries carry their code.
 */
import { RheaError, callOnce, type RpcServer } from "@rhea/common";
import { PeerRole, VerifyMethods, type Command, type ProcedureDigest, type ProcedureName } from "@rhea/proto";
import type { StoreEngineOptions, Procedure } from "../base/api.js";
import type { RegionDescriptor } from "../format/descriptor.js";

/**
 * While calls come, a store is asked again after this long. They wait for its response if the last one is older than
 * {@link FRESH_MS}.
 */
const REFRESH_MS = 2_000;
const FRESH_MS = 3_000;
const RESPONSE_TIMEOUT_MS = 1_000;
const RETRY_MS = 5;

/** The result of the last query to a store. */
interface StoreStatus {
  readonly atMs: number;
  readonly isUnreachable: boolean;
  /** Its last response, however old; undefined: it has never given one. */
  readonly procedures: readonly ProcedureDigest[] | undefined;
}

type Options = Pick<StoreEngineOptions, "env" | "clusterId" | "storeId" | "procedures" | "resolveStore">;

function find<P extends ProcedureName>(all: readonly P[] | undefined, { name, version }: ProcedureName): P | undefined {
  return all?.find((one) => one.name === name && one.version === version);
}

export class Procedures {
  readonly #options: Options;
  readonly #own: readonly Procedure[];
  readonly #statuses = new Map<number, StoreStatus>();
  readonly #querying = new Set<number>();

  constructor(options: Options) {
    this.#options = options;
    this.#own = options.procedures ?? [];
    for (const { name, version, digest } of this.#own)
      options.env.logger.log("info", "loaded a procedure", { procedure: `${name}@${version}`, digest });
  }

  addService(server: RpcServer): void {
    const { clusterId, storeId } = this.#options;
    server.unary(VerifyMethods.Procedures, async (request) => {
      if (request.clusterId === clusterId && request.storeId === storeId) return { procedures: this.#own };
      throw new RheaError("CLUSTER_MISMATCH", `this is store ${storeId} of cluster ${clusterId}`);
    });
  }

  /** The code that an entry of these commands has to carry. */
  calledBy(pending: readonly { readonly command: Command }[]): readonly Procedure[] {
    if (this.#own.length === 0) return this.#own;
    const called: Procedure[] = [];
    for (const { command } of pending) {
      const one = command.procedure && find(this.#own, command.procedure);
      if (one && !called.includes(one)) called.push(one);
    }
    return called;
  }

  /**
   * Why a call may not enter the region's log: PROCEDURE_NOT_FOUND, or SERVER_BUSY while stores are asked. A store that
   * is down counts with its last response. One that has never responded blocks nothing, provided that most voters have
   * the same code.
   */
  refusal(called: ProcedureName, { regionId, peers }: RegionDescriptor): RheaError | undefined {
    const notFound = (storeId: number, what: string, advice: string): RheaError => {
      const message = `region ${regionId}: store ${storeId} has ${what} procedure ${called.name}@${called.version}: ${advice}`;
      return new RheaError("PROCEDURE_NOT_FOUND", message, { details: { regionId } });
    };
    const load = "check name and version, and load it on every store";
    const own = find(this.#own, called);
    if (own === undefined) return notFound(this.#options.storeId, "no", load);
    let [voteMargin, isWaiting] = [0, false];
    for (const { storeId, role } of peers) {
      const state = storeId === this.#options.storeId ? "same" : this.#stateOf(storeId, own);
      if (state === "absent") return notFound(storeId, "no", load);
      if (state === "differs")
        return notFound(
          storeId,
          `other code than store ${this.#options.storeId} for`,
          "give changed code a new version",
        );
      isWaiting ||= state === "asked";
      if (role !== PeerRole.LEARNER) voteMargin += state === "same" ? 1 : -1;
    }
    if (!isWaiting && voteMargin > 0) return undefined;
    const why = `region ${regionId}: its stores have not said yet whether they have procedure ${called.name}@${called.version}; retry`;
    return new RheaError("SERVER_BUSY", why, { details: { regionId, retryAfterMs: RETRY_MS } });
  }

  #stateOf(storeId: number, own: Procedure): "same" | "absent" | "differs" | "asked" | "unknown" {
    const status = this.#statuses.get(storeId);
    const ageMs = this.#options.env.clock.monotonicMs() - (status?.atMs ?? -Infinity);
    if (ageMs > REFRESH_MS && !this.#querying.has(storeId)) void this.#query(storeId);
    if (status === undefined) return "asked";
    if (status.procedures === undefined) return "unknown";
    const digest = find(status.procedures, own)?.digest;
    // Waiting for a silent store again would hold up every rare call.
    if (digest === own.digest) return ageMs <= FRESH_MS || status.isUnreachable ? "same" : "asked";
    if (ageMs > FRESH_MS) return "asked";
    return digest === undefined ? "absent" : "differs";
  }

  async #query(storeId: number): Promise<void> {
    this.#querying.add(storeId);
    const response = await this.#fetchDigests(storeId).catch(() => undefined); // any failure is silence
    this.#querying.delete(storeId);
    const procedures = response ?? this.#statuses.get(storeId)?.procedures;
    this.#statuses.set(storeId, {
      atMs: this.#options.env.clock.monotonicMs(),
      isUnreachable: response === undefined,
      procedures,
    });
  }

  async #fetchDigests(storeId: number): Promise<readonly ProcedureDigest[] | undefined> {
    const { env, clusterId } = this.#options;
    const address = this.#options.resolveStore(storeId);
    if (address === undefined) return undefined;
    const request = { clusterId, storeId };
    return (await callOnce(env.net, address, VerifyMethods.Procedures, request, RESPONSE_TIMEOUT_MS)).procedures;
  }
}
