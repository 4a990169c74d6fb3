/**
 * Sends an admin RPC to a group's leader, given some members' addresses: discovers the leader, follows redirects, and
 * retries until the deadline. Only for idempotent calls.
 */
import { RheaError, sleep, type Environment, type RpcChannel, type RpcMethod } from "@rhea/common";
import { CliMethods, type CliRequest, type CliRequestInit, type CliResponse, type CliResponseInit } from "@rhea/proto";
import type { Configuration } from "./configuration.js";

/** A method of the CliService. */
export type CliMethod = RpcMethod<CliRequestInit, CliRequest, CliResponseInit, CliResponse>;

export interface LeaderCallsOptions extends Pick<Environment, "net" | "clock" | "scheduler"> {
  /** Ms that one process is given to say who leads. */
  readonly attemptTimeoutMs: number;
  /** Ms between rounds over all known processes. */
  readonly retryMs: number;
}

/** Redirects followed without a backoff. Circular redirects mean that an election is in progress. */
const MAX_HOPS = 3;

type Errors = Map<string, RheaError>;

/** Connections to the processes of some groups, and who led them last. */
export class LeaderCalls {
  readonly #options: LeaderCallsOptions;
  readonly #channels = new Map<string, RpcChannel>();
  readonly #leaders = new Map<number, string>();
  #isClosed = false;

  constructor(options: LeaderCallsOptions) {
    this.#options = options;
  }

  /** Calls one process, once. */
  async callAt(address: string, method: CliMethod, request: CliRequestInit, timeoutMs: number): Promise<CliResponse> {
    if (this.#isClosed) throw new RheaError("SHUTTING_DOWN", "the CliService client is closed");
    const channel = this.#channels.getOrInsertComputed(address, () => this.#options.net.connect(address));
    return channel.unary(method, request, { timeoutMs: Math.max(1, timeoutMs) }).catch((cause: unknown) => {
      if (!this.#isClosed) throw cause;
      throw new RheaError("SHUTTING_DOWN", `the CliService client was closed before ${address} answered`, { cause });
    });
  }

  /**
   * Calls the leader of the request's group.
   * @throws RheaError of the leader; LEADER_NOT_AVAILABLE with each process's error when none was found in time.
   */
  async callLeader(
    configuration: Configuration,
    method: CliMethod,
    request: CliRequestInit & { readonly groupId: number },
    timeoutMs: number,
  ): Promise<CliResponse> {
    const { groupId } = request;
    const errors: Errors = new Map();
    const deadlineMs = this.#options.clock.monotonicMs() + timeoutMs;
    const leftMs = (): number => deadlineMs - this.#options.clock.monotonicMs();
    for (let hops = 0; ; hops++) {
      const address = await this.#locate(groupId, configuration, errors, leftMs);
      if (address === undefined) throw this.#noLeader(groupId, timeoutMs, errors);
      try {
        const response = await this.callAt(address, method, request, leftMs());
        this.#leaders.set(groupId, address);
        return response;
      } catch (thrown) {
        const error = RheaError.from(thrown);
        errors.set(address, error);
        if (!this.#isRetryable(error) || leftMs() <= 0) throw error;
        const hint = addressOfHint(error, configuration);
        if (hint === undefined || hint === address) this.#leaders.delete(groupId);
        else this.#leaders.set(groupId, hint);
        if (hint === undefined || hint === address || hops % MAX_HOPS === MAX_HOPS - 1) await this.#backOff(leftMs());
      }
    }
  }

  /** Forgets who led a group. */
  forget(groupId: number): void {
    this.#leaders.delete(groupId);
  }

  close(): void {
    this.#isClosed = true;
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  /** Finds where the leader is believed to be; undefined when the time is over. */
  async #locate(
    groupId: number,
    configuration: Configuration,
    errors: Errors,
    leftMs: () => number,
  ): Promise<string | undefined> {
    const known = this.#leaders.get(groupId);
    if (known !== undefined) return leftMs() > 0 ? known : undefined;
    const addresses = addressesOf(groupId, configuration);
    for (;;) {
      for (const address of addresses) {
        if (leftMs() <= 0) return undefined;
        try {
          const timeoutMs = Math.min(leftMs(), this.#options.attemptTimeoutMs);
          const { leader } = await this.callAt(address, CliMethods.GetLeader, { groupId }, timeoutMs);
          if (leader === null) continue;
          const found = leader.address === "" ? addressIn(configuration, leader) : leader.address;
          if (found !== undefined) return found;
          const what = `it says that peer ${leader.peerId} on store ${leader.storeId} leads, but its address is unknown`;
          errors.set(address, new RheaError("LEADER_NOT_AVAILABLE", what));
        } catch (thrown) {
          const error = RheaError.from(thrown);
          errors.set(address, error);
          if (this.#isClosed || !isTransient(error)) throw error;
        }
      }
      if (leftMs() <= 0) return undefined;
      await this.#backOff(leftMs());
    }
  }

  #isRetryable(error: RheaError): boolean {
    // These are reported to the caller instead of being retried.
    if (error.code === "CONF_CHANGE_BUSY" || error.code === "TRANSFER_FAILED") return false;
    return error.retryable && !this.#isClosed;
  }

  async #backOff(leftMs: number): Promise<void> {
    await sleep(this.#options.scheduler, Math.min(this.#options.retryMs, Math.max(0, leftMs)));
  }

  #noLeader(groupId: number, timeoutMs: number, errors: Errors): RheaError {
    const failures = [...errors].map(([address, { code, message }]) => `${address}: ${code}: ${message}`);
    const what = failures.length === 0 ? "nobody was asked" : failures.join("; ");
    const last = [...errors.values()].at(-1);
    return new RheaError("LEADER_NOT_AVAILABLE", `group ${groupId}: no leader found within ${timeoutMs} ms: ${what}`, {
      details: { regionId: groupId },
      ...(last === undefined ? {} : { cause: last }),
    });
  }
}

/** The processes to ask. @throws RheaError INVALID_ARGUMENT when none has an address. */
function addressesOf(groupId: number, configuration: Configuration): string[] {
  const addresses = configuration.flatMap(({ address }) => (address === undefined ? [] : [address]));
  if (addresses.length > 0) return addresses;
  throw new RheaError("INVALID_ARGUMENT", `group ${groupId}: the configuration names no peer with an address`);
}

function addressOfHint({ details }: RheaError, configuration: Configuration): string | undefined {
  const { leader } = details;
  if (leader === undefined) return undefined;
  return leader.address ?? addressIn(configuration, leader);
}

function addressIn(
  configuration: Configuration,
  { peerId, storeId }: { readonly peerId: number; readonly storeId: number },
): string | undefined {
  const matches = (peer: Configuration[number]): boolean =>
    peer.storeId === storeId || (peerId !== 0 && peer.peerId === peerId);
  return configuration.find(matches)?.address;
}

/** Whether asking another process might succeed. */
function isTransient(error: RheaError): boolean {
  return error.retryable || error.code === "DEADLINE_EXCEEDED" || error.code === "CANCELLED";
}
