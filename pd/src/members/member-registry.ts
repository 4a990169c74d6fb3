/**
 * This process's cache of PD member addresses, filled from the metadata and from other members' announcements. It is
 * saved to a file, so that a restarted member finds its peers without a leader.
 */
import { readWholeFile, replaceFile, type Disk, type Logger } from "@rhea/common";
import type { MemberView } from "./member.js";

const FILE = "members.json";

/** Where the registry is saved. Tests omit it. */
export interface RegistryLocation {
  readonly disk: Disk;
  readonly directory: string;
}

/**
 * Of two entries for a member, the higher incarnation (start count) wins; `removed` is final. A member that finds
 * itself `removed` here refuses to start (start-member.ts).
 */
export class MemberRegistry {
  readonly #logger: Logger;
  readonly #location: RegistryLocation | undefined;
  readonly #members = new Map<number, MemberView>();
  #isDirty = false;
  #saving: Promise<void> = Promise.resolve();

  constructor(logger: Logger, location?: RegistryLocation) {
    this.#logger = logger;
    this.#location = location;
  }

  /** Loads the saved file. A missing or corrupt one is harmless: the addresses are learned again. */
  async load(): Promise<void> {
    if (this.#location === undefined) return;
    const { disk, directory } = this.#location;
    const path = `${directory}/${FILE}`;
    if ((await disk.stat(path)) === undefined) return;
    try {
      const members = JSON.parse((await readWholeFile(disk, path)).toString()) as MemberView[];
      for (const member of members) this.#members.set(member.memberId, member);
    } catch (error) {
      this.#logger.log("warn", "the saved list of PD's members is unreadable", { error: String(error) });
    }
  }

  /** All members ever known, removed ones too. */
  all(): readonly MemberView[] {
    return [...this.#members.values()];
  }

  get(memberId: number): MemberView | undefined {
    return this.#members.get(memberId);
  }

  /** Where a member is, for its peers and for redirects; undefined if unknown or removed. */
  resolve(memberId: number): string | undefined {
    const member = this.#members.get(memberId);
    return member === undefined || member.state === "removed" || member.address === "" ? undefined : member.address;
  }

  /** The address of a member's raft port. */
  resolveRaft(memberId: number): string | undefined {
    const address = this.resolve(memberId);
    const { raftAddress = "" } = this.#members.get(memberId) ?? {};
    return address === undefined || raftAddress === "" ? address : raftAddress;
  }

  /** Merges these entries, and saves them in the background. */
  learn(members: readonly MemberView[]): void {
    let hasChanged = false;
    for (const member of members) {
      const known = this.#members.get(member.memberId);
      const next = merge(known, member);
      if (next === known) continue;
      this.#members.set(member.memberId, next);
      hasChanged = true;
    }
    if (!hasChanged) return;
    this.#isDirty = true;
    this.#saving = this.#saving.then(() => this.#save());
  }

  /** Resolves when what was learned until now is on disk, or could not be written. */
  async flush(): Promise<void> {
    await this.#saving;
  }

  async #save(): Promise<void> {
    if (!this.#isDirty || this.#location === undefined) return;
    this.#isDirty = false;
    const { disk, directory } = this.#location;
    try {
      await replaceFile(disk, directory, FILE, Buffer.from(`${JSON.stringify(this.all())}\n`));
    } catch (error) {
      this.#logger.log("warn", "could not save the list of PD's members", { error: String(error) });
    }
  }
}

function merge(known: MemberView | undefined, incoming: MemberView): MemberView {
  if (known !== undefined && (known.state === "removed" || incoming.incarnation < known.incarnation)) {
    if (known.state === "removed") return known;
    if (incoming.state === "removed") return { ...known, state: "removed" };
    // A record keeps its old incarnation until something else changes, so a newer entry may never arrive.
    return omitsRaft(known, incoming) ? { ...known, raftAddress: incoming.raftAddress } : known;
  }
  const { memberId, name, incarnation, version, featureLevel, state } = incoming;
  const address = incoming.address === "" ? (known?.address ?? "") : incoming.address;
  const { raftAddress = "" } = known !== undefined && omitsRaft({ ...incoming, address }, known) ? known : incoming;
  const merged: MemberView = { memberId, name, address, raftAddress, incarnation, version, featureLevel, state };
  return JSON.stringify(merged) === JSON.stringify(known) ? (known ?? merged) : merged;
}

/**
 * Whether `entry` merely omits the raft address that `other` has: a member does not know its own until it
 * listens. False if the member has moved.
 */
function omitsRaft(entry: MemberView, other: MemberView): boolean {
  if ((entry.raftAddress ?? "") !== "" || (other.raftAddress ?? "") === "") return false;
  return entry.incarnation === other.incarnation || entry.address === other.address;
}
