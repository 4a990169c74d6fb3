/** Calls to PD's leader, wherever it is: follows hints, tries the other members, backs off. */
import {
  isWrongEndpoint,
  RheaError,
  sleep,
  type Environment,
  type RpcChannel,
  type RpcMethod,
  type RpcStream,
} from "@rhea/common";
import { PdMethods, type PdToStore, type StoreToPdInit } from "@rhea/proto";

const CALL_TIMEOUT_MS = 3_000;
const RETRY_MS = 200;

export interface PdChannelOptions extends Pick<Environment, "net" | "clock" | "scheduler" | "logger"> {
  /** `host:port` of PD members; at least one. */
  readonly addresses: readonly string[];
  /** The network for calls to PD, if it differs from that for stores. Default `net`. */
  readonly pdNet?: Environment["net"];
}

/** One connection at a time, to the member believed to lead. */
export class PdChannel {
  readonly #options: PdChannelOptions;
  #at = 0;
  #hint: string | undefined;
  /** Members that PD named, beside the configured ones. */
  #learned: readonly string[] = [];
  #channel: RpcChannel | undefined;
  #isClosed = false;
  /** The last foreign endpoint that was logged, to avoid repeating the warning. */
  #lastForeign = "";

  constructor(options: PdChannelOptions) {
    this.#options = options;
  }

  /**
   * Retries until PD's leader responds or `timeoutMs` passes. Throws PD's own errors at once; on timeout, UNAVAILABLE
   * or a foreign endpoint's error. An attempt without a response is sent again, so the request must be safe to repeat.
   */
  async call<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    request: ReqInit,
    timeoutMs: number,
  ): Promise<Res> {
    const until = this.#options.clock.monotonicMs() + timeoutMs;
    for (;;) {
      const at = this.#at;
      try {
        return await this.#open().unary(method, request, { timeoutMs: CALL_TIMEOUT_MS });
      } catch (thrown) {
        const error = RheaError.from(thrown);
        if (!this.failOver(error, at) || this.#isClosed) throw error;
        if (this.#options.clock.monotonicMs() >= until)
          throw isWrongEndpoint(error) ? error : this.#timeoutError(timeoutMs, error);
      }
      await this.pause(RETRY_MS);
    }
  }

  /** Opens the heartbeat stream to the member believed to lead. */
  heartbeats(): RpcStream<PdToStore, StoreToPdInit> {
    return this.#open().stream(PdMethods.Heartbeats);
  }

  /**
   * Fails over to another member if the error means that this one cannot serve, or that the address now belongs to
   * something else. Returns false for an application error. `at` is the failover count when the call began.
   */
  failOver(error: RheaError, at = this.#at): boolean {
    const isElsewhere = error.code === "PD_NOT_LEADER" || error.code === "NOT_LEADER";
    const isBroken =
      error.code === "UNAVAILABLE" ||
      error.code === "DEADLINE_EXCEEDED" ||
      error.code === "SHUTTING_DOWN" ||
      error.code === "CANCELLED";
    const isForeign = isWrongEndpoint(error);
    if (!isElsewhere && !isBroken && !isForeign) return false;
    // A concurrent call has failed over already. Doing so again would discard its leader hint.
    if (at !== this.#at) return true;
    if (isForeign) this.#warnForeign(error);
    this.#channel?.close();
    this.#channel = undefined;
    this.#hint = isElsewhere ? error.details.leader?.address : undefined;
    this.#at++;
    return true;
  }

  /** Remembers the current addresses of PD's members, in case the configured ones disappear. */
  learn(addresses: readonly string[]): void {
    const { addresses: configured } = this.#options;
    this.#learned = addresses.filter((address) => address !== "" && !configured.includes(address));
  }

  /** Waits on the injected scheduler. */
  pause(ms: number): Promise<void> {
    return sleep(this.#options.scheduler, ms);
  }

  close(): void {
    this.#isClosed = true;
    this.#channel?.close();
  }

  #timeoutError(timeoutMs: number, cause: RheaError): RheaError {
    const what = `no PD leader answered at ${this.#options.addresses.join(", ")} within ${timeoutMs} ms (${cause.message})`;
    return new RheaError("UNAVAILABLE", `${what}: check the addresses, and that most PD members are running`, {
      cause,
    });
  }

  #warnForeign({ message }: RheaError): void {
    const address = this.#channel?.address ?? "";
    const found = `${address}: ${message}`;
    if (found === this.#lastForeign) return;
    this.#lastForeign = found;
    this.#options.logger.log("warn", "another cluster's PD is at this address, trying the others", {
      address,
      why: message,
    });
  }

  #open(): RpcChannel {
    if (this.#channel !== undefined) return this.#channel;
    const { net, pdNet = net } = this.#options;
    const addresses = [...this.#options.addresses, ...this.#learned];
    const address = this.#hint ?? addresses[this.#at % addresses.length];
    if (address === undefined) throw new RheaError("INVALID_CONFIG", "no PD address is configured");
    this.#channel = pdNet.connect(address);
    return this.#channel;
  }
}
