/** Who is let in at a server, also while a cluster goes over from a version without roles to one with them. */
import { refusalOf, type Caller } from "./caller.js";
import type { Clock } from "./env.js";
import { RheaError } from "./errors.js";
import type { ServerRules } from "./net.js";

/** Time for a new certificate to reach every pod that mounts it. */
const GRACE_MS = 600_000;

/** One server's. */
export class Doorkeeper {
  readonly #clock: Clock;
  readonly #requiresRoles: () => boolean;
  /** Set by callers without a role that came while none was required: a new cluster has no such time. */
  #graceUntilMs = -Infinity;

  constructor(clock: Clock, { requiresRoles = () => false }: ServerRules) {
    this.#clock = clock;
    this.#requiresRoles = requiresRoles;
  }

  /**
   * As whom a caller is served, or why not; undefined: as one from before roles, who may do everything.
   *
   * @param named who it has proven to be
   * @param own who serves
   * @param stranger who a caller is that proves nothing; default: nobody
   */
  judge(
    method: Parameters<typeof refusalOf>[0],
    named: Caller | undefined,
    own: Caller | undefined,
    stranger?: Caller,
  ): Caller | RheaError | undefined {
    if (named !== undefined) return refusalOf(method, named, own) ?? named;
    const refusal = stranger === undefined ? lacksRole(method.path, own) : refusalOf(method, stranger, own);
    if (refusal === undefined) return stranger;
    const nowMs = this.#clock.monotonicMs();
    if (own === undefined || !this.#requiresRoles()) this.#graceUntilMs = nowMs + GRACE_MS;
    return nowMs < this.#graceUntilMs ? undefined : refusal;
  }
}

function lacksRole(path: string, own: Caller | undefined): RheaError {
  const uri = `rhea://${own?.clusterId ?? 0}/<role>/<name>`;
  return new RheaError(
    "PERMISSION_DENIED",
    `${path}: the caller's certificate names no role: read its Secret again, or issue one with the URI ${uri}`,
  );
}
