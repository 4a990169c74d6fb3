/**
 * Tells the other members where this one is: at its start, while the records say otherwise, and while it hears no leader, so that members
 * whose addresses changed find each other. The answers tell where the others are, or that this member was removed.
 */
import { RheaError, isUnknownCall, type Net } from "@rhea/common";
import { PdMethods, type AnnounceMemberRequestInit } from "@rhea/proto";
import type { MemberBook } from "./member-registry.js";
import { memberFromProto, type MemberView } from "./member.js";

const CALL_MS = 2_000;

export interface AnnouncerOptions {
  readonly net: Net;
  readonly book: MemberBook;
  /** Further places to look for members. */
  readonly join: readonly string[];
  /** The words, with the present address. */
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

  /** Starts a round unless one is under way. */
  announce(): void {
    if (this.#isRunning || this.#isClosed) return;
    this.#isRunning = true;
    const { book, join, request } = this.#options;
    const own = request();
    const known = book
      .all()
      .flatMap(({ memberId }) => (memberId === own.memberId ? [] : (book.resolve(memberId) ?? [])));
    const places = new Set([...known, ...join].filter((address) => address !== own.address));
    const round = [...places].map((address) => this.#tell(address, own, (members) => book.learn(members)));
    void Promise.all(round).then(() => (this.#isRunning = false));
  }

  /**
   * Asks a member that this one does not know whether it knows this one: PD may be there, and this one may have begun anew where it lost its disk. Nothing
   * is learned from the answer but that.
   */
  ask(address: string): void {
    if (!this.#isClosed) void this.#tell(address, this.#options.request(), () => undefined);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #tell(
    address: string,
    request: AnnounceMemberRequestInit,
    learn: (members: readonly MemberView[]) => void,
  ): Promise<void> {
    const { net, onRefused } = this.#options;
    const channel = net.connect(address);
    try {
      const { members } = await channel.unary(PdMethods.AnnounceMember, request, { timeoutMs: CALL_MS });
      if (!this.#isClosed) learn(members.map(memberFromProto));
    } catch (thrown) {
      const error = RheaError.from(thrown);
      // Unreachable members hear of it in a later round.
      if (!this.#isClosed && isFinal(error)) onRefused(error);
    } finally {
      channel.close();
    }
  }
}

/** Whether this process must not go on. Another cluster at the address, or what is no PD, only means that nobody listens there. */
function isFinal(error: RheaError): boolean {
  return error.code === "STALE_IDENTITY" || (error.code === "VERSION_UNSUPPORTED" && !isUnknownCall(error));
}
