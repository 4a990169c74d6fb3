/** Tracks each peer of a group: the time of its last message, and the store that sent it. */
import type { PeerId } from "../../core/types.js";
import type { HostLimits } from "../api.js";
import type { MemberList } from "../members/membership.js";

export interface HostTime {
  readonly tick: number;
  /** Monotonic. */
  readonly nowMs: number;
  readonly limits: HostLimits;
}

/** Liveness of peers while the group is quiesced, when store-level digests replace its heartbeats. */
interface Digests {
  /** The tick at which a digest last confirmed the peer; -Infinity if no digest covers it. */
  lastContactTick(peerId: PeerId): number;
}

interface Contact {
  storeId: number;
  /** Monotonic. */
  lastContactMs: number;
}

/** Knows where peers are: by their own messages, else by the membership. */
export class PeerActivity {
  readonly #members: MemberList;
  readonly #digests: Digests;
  readonly #time: HostTime;
  readonly #byPeer = new Map<PeerId, Contact>();
  readonly #sinceMs: number;

  constructor(members: MemberList, digests: Digests, time: HostTime) {
    this.#members = members;
    this.#digests = digests;
    this.#time = time;
    this.#sinceMs = time.nowMs;
  }

  record(peerId: PeerId, storeId: number, nowMs: number): void {
    const contact = this.#byPeer.get(peerId);
    if (contact === undefined) this.#byPeer.set(peerId, { storeId, lastContactMs: nowMs });
    else {
      contact.lastContactMs = nowMs;
      contact.storeId = storeId;
    }
  }

  hasContact(peerId: PeerId): boolean {
    return this.#byPeer.has(peerId);
  }

  /** Monotonic ms of the peer's last message or confirming digest; -Infinity if there was none. */
  lastContactMs(peerId: PeerId): number {
    const { tick, nowMs, limits } = this.#time;
    const digestMs = nowMs - (tick - this.#digests.lastContactTick(peerId)) * limits.tickMs;
    return Math.max(this.#byPeer.get(peerId)?.lastContactMs ?? -Infinity, digestMs);
  }

  /**
   * Whether a peer has been silent for `ms`. For a peer that never made contact, silence counts from this peer's start.
   */
  isInactiveFor(peerId: PeerId, ms: number): boolean {
    return this.#time.nowMs - Math.max(this.lastContactMs(peerId), this.#sinceMs) >= ms;
  }

  /**
   * Preserves the contact times that digests provided. Call it before the group's quiesced state is cleared, because
   * they are read from there.
   */
  onUnquiesce(): void {
    for (const [peerId, contact] of this.#byPeer) contact.lastContactMs = this.lastContactMs(peerId);
  }

  /** The store of a peer; 0 if unknown. */
  storeOf(peerId: PeerId): number {
    return this.#byPeer.get(peerId)?.storeId ?? this.#members.get(peerId)?.storeId ?? 0;
  }
}
