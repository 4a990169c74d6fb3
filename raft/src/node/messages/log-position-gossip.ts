/**
 * An image of a disk that was taken while its store ran is known by its shorter log, by those who heard of a longer one. Heartbeats say it to the
 * stores that a process leads groups with or follows; two followers have nothing else to say to each other, and may be the only ones left.
 * docs/internals/store-identity.md.
 */
import type { AdmissionSettings } from "../host-api.js";
import type { Links } from "./links.js";

const INTERVAL_MS = 3_000;
const POLL_MS = 1_000;

/** What this needs of its host. */
export interface LogPositionGossipOptions {
  /** Undefined: nobody remembers anything for good. */
  readonly admission: AdmissionSettings | undefined;
  readonly storeId: number;
  readonly tickMs: number;
  readonly links: Pick<Links, "ping" | "isUp">;
  readonly groups: () => Iterable<{ readonly members: { readonly all: readonly { readonly storeId: number }[] } }>;
  readonly durableFrame: () => number | undefined;
}

/** Tells all members' stores how far this log is durable, and writes down what they said of theirs. */
export class LogPositionGossip {
  readonly #options: LogPositionGossipOptions;
  #sentFrame: number | undefined;
  /** The stores that were connected at the last look; undefined: PD was. */
  #reached: readonly number[] | undefined = [];

  constructor(options: LogPositionGossipOptions) {
    this.#options = options;
  }

  /** After each tick. */
  onTick(tick: number, start: { readonly hasStarted: boolean; readonly isSettled: boolean }): void {
    const { admission, tickMs } = this.#options;
    if (admission === undefined) return;
    if (tick % Math.ceil(POLL_MS / tickMs) === 0) {
      const { hasStarted, isSettled } = start;
      if (isSettled) admission.lives.endDoubt();
      if (isSettled || hasStarted) this.#noteWitnesses(admission);
    }
    if (tick % Math.ceil(INTERVAL_MS / tickMs) !== 0) return;
    admission.lives.keepLogs();
    this.#broadcast();
  }

  /** While PD is away, the disk says who hears of its log: so an image of it knows whose word counts. */
  #noteWitnesses({ lives, isPdAway }: AdmissionSettings): void {
    const { links } = this.#options;
    if (isPdAway?.() !== true) {
      this.#reached = undefined;
      lives.noteWitnesses([]);
      return;
    }
    const others = this.#otherStores();
    const before = this.#reached ?? others;
    this.#reached = others.filter((id) => links.isUp(id));
    for (const id of others) if (!links.isUp(id)) links.ping(id);
    // One look is not enough to drop a store: a site that loses power does not go down in one moment.
    const witnesses = others.filter((id) => links.isUp(id) || before.includes(id));
    if (witnesses.length > 0) lives.noteWitnesses(witnesses);
  }

  #broadcast(): void {
    const { links, durableFrame } = this.#options;
    const frame = durableFrame();
    if (frame === this.#sentFrame) return;
    this.#sentFrame = frame;
    // Whatever is said to a store says it.
    for (const storeId of this.#otherStores()) links.ping(storeId);
  }

  #otherStores(): number[] {
    const { storeId: self, groups } = this.#options;
    const storeIds = new Set<number>();
    for (const { members } of groups()) for (const { storeId } of members.all) storeIds.add(storeId);
    return [...storeIds].filter((id) => id !== 0 && id !== self).sort((a, b) => a - b);
  }
}
