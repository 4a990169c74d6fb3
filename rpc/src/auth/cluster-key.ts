/**
 * Shared-secret authentication for clusters without TLS. Stores and PD members send an HMAC of their identity, keyed by
 * a file that other local users cannot read.
 *
 * A proof is the same for every call and is sent in plain text, so it does not protect against anyone who can read the
 * traffic. Roles and names must not contain a slash, which separates its parts.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { readFileSync } from "node:fs";
import { RheaError, type Caller, type Clock } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";

/** Carries the proof with each call: `<role>/<name>/<signature>`. */
export const PROOF_HEADER = "rhea-proof";
const MIN_BYTES = 16;
/**
 * How long the key is cached. Shorter than a process takes to start, so that peers already accept a new process's new
 * key.
 */
const FRESH_MS = 100;

export class ClusterKey {
  /** This process's identity. */
  readonly owner: Caller;
  /**
   * The identity given to an unauthenticated peer. Clients and `rheactl` send no proof, so it must keep the admin role:
   * the key protects only the methods that administrators may not call.
   */
  readonly stranger: Caller = {
    clusterId: 0,
    role: "admin",
    name: "a caller without the cluster's key",
    isAnonymous: true,
  };
  readonly #file: string;
  readonly #clock: Clock;
  #key: Buffer;
  #readAtMs: number;

  /** Throws INVALID_CONFIG for a file that cannot be read or is too short. */
  constructor(file: string, role: string, name: string, clock: Clock = nodeClock) {
    this.#clock = clock;
    this.#readAtMs = clock.monotonicMs();
    this.#file = file;
    this.owner = { clusterId: 0, role, name };
    const key = read(file);
    if (key instanceof RheaError) throw key;
    this.#key = key;
  }

  proof(): string {
    return this.#sign(this.owner);
  }

  /** Verifies a proof and returns its identity. Undefined if the call has no proof. */
  callerOf(proof: string | undefined): Caller | RheaError | undefined {
    if (proof === undefined) return undefined;
    const [role = "", name = ""] = proof.split("/");
    const caller = { clusterId: 0, role, name };
    const [given, right] = [Buffer.from(proof), Buffer.from(this.#sign(caller))];
    if (given.length === right.length && timingSafeEqual(given, right)) return caller;
    return new RheaError(
      "CLUSTER_MISMATCH",
      `${this.owner.name} and its caller have different keys: they belong to different clusters, or their clusterKeyFile differs`,
    );
  }

  /**
   * Rereads the file, so that the key can be replaced without a restart. An unusable file leaves the old key in use.
   */
  #currentKey(): Buffer {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#readAtMs < FRESH_MS) return this.#key;
    this.#readAtMs = nowMs;
    const key = read(this.#file);
    if (!(key instanceof RheaError)) this.#key = key;
    return this.#key;
  }

  #sign({ role, name }: Caller): string {
    return `${role}/${name}/${createHmac("sha256", this.#currentKey()).update(`${role}/${name}`).digest("hex")}`;
  }
}

function read(file: string): Buffer | RheaError {
  const refuse = (why: string) =>
    new RheaError("INVALID_CONFIG", `clusterKeyFile ${file}: ${why}`, { details: { file } });
  try {
    const key = readFileSync(file);
    return key.length >= MIN_BYTES
      ? key
      : refuse(`it has ${key.length} bytes, at least ${MIN_BYTES} random ones are needed`);
  } catch (cause) {
    return refuse(RheaError.from(cause).message);
  }
}
