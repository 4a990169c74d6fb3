/**
 * Announces this PD member's address to the others: at startup, while its record is outdated, and while it has no
 * leader. Members whose addresses changed find each other this way. A response lists the other members, or says that
 * this one was removed.
 */
import { RheaError, isUnknownCall, callOnce, type Net } from "@rhea/common";
import { PdMethods, type AnnounceMemberRequestInit } from "@rhea/proto";
import type { MemberRegistry } from "./member-registry.js";
import { memberFromProto, type MemberView } from "./member.js";

const CALL_MS = 2_000;

export interface AnnouncerOptions {
  readonly net: Net;
  readonly registry: MemberRegistry;
  /** Additional addresses at which members may be. */
  readonly join: readonly string[];
  /** Builds the announcement, with the current address. */
  readonly request: () => AnnounceMemberRequestInit;
  /** This member is not wanted any more, or too old: the process must stop. */
  readonly onRefused: (error: RheaError) => void;
}

/** The announcer. One round at a time. */
export class Announcer {
  readonly #options: AnnouncerOptions;
  #isRunning = false;
  #isClosed = false;

  constructor(options: AnnouncerOptions) {
    this.#options = options;
  }

  /** Starts a round unless one is in progress. */
  announce(): void {
    if (this.#isRunning || this.#isClosed) return;
    this.#isRunning = true;
    const { registry, join, request } = this.#options;
    const own = request();
    const known = registry
      .all()
      .flatMap(({ memberId }) => (memberId === own.memberId ? [] : (registry.resolve(memberId) ?? [])));
    const addresses = new Set([...known, ...join].filter((address) => address !== own.address));
    const round = [...addresses].map((address) => this.#send(address, own, (members) => registry.learn(members)));
    void Promise.all(round).then(() => (this.#isRunning = false));
  }

  /**
   * Announces to an unknown member, only to see whether it refuses. If so, this member lost its disk and founded a
   * second PD, and must stop.
   */
  probe(address: string): void {
    if (!this.#isClosed) void this.#send(address, this.#options.request(), () => undefined);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #send(
    address: string,
    request: AnnounceMemberRequestInit,
    learn: (members: readonly MemberView[]) => void,
  ): Promise<void> {
    const { net, onRefused } = this.#options;
    try {
      const { members } = await callOnce(net, address, PdMethods.AnnounceMember, request, CALL_MS);
      if (!this.#isClosed) learn(members.map(memberFromProto));
    } catch (thrown) {
      const error = RheaError.from(thrown);
      // Unreachable members learn of it in a later round.
      if (!this.#isClosed && isFinal(error)) onRefused(error);
    }
  }
}

/**
 * Whether this process must stop. Another cluster at the address, or a server that is not PD, only means that nobody
 * listens there.
 */
function isFinal(error: RheaError): boolean {
  return error.code === "STALE_IDENTITY" || (error.code === "VERSION_UNSUPPORTED" && !isUnknownCall(error));
}
