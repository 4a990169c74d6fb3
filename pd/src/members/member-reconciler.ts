/**
 * Reconciles PD's own raft membership on its leader: allocates ids to new members, and changes the raft configuration
 * one step at a time to match the member records. Level-triggered, so a new leader continues where the last one
 * stopped.
 *
 * A member's record is durable before the configuration changes for it. Records of removed members are kept, so that
 * their processes are refused if they return.
 */
import { RheaError, TaskQueue, sleep, type Environment } from "@rhea/common";
import type { PdMemberInit } from "@rhea/proto";
import { requireLevel } from "@rhea/proto";
import type { MemberGroup } from "./member-group.js";
import { memberToProto, removedMemberError, type MemberIdentity, type MemberRecord } from "./member.js";
import { isRecentlyActive, planStep, removalRefusal, type MemberStep } from "./plan-step.js";

/** Five members, plus two replacements. */
const MAX_MEMBERS = 7;
/** A removal is waited for this long, ms; below the time that clients give one attempt. */
const REMOVAL_WAIT_MS = 2_000;
const REMOVAL_POLL_MS = 50;

/** A member's identity, with the uuid of its data directory. */
export interface MemberWithUuid extends MemberIdentity {
  /** Hexadecimal. */
  readonly uuid: string;
}

export interface MemberReconcilerOptions extends Pick<Environment, "clock" | "scheduler" | "logger"> {
  readonly group: MemberGroup;
  /** This member as it is now. */
  readonly self: () => MemberWithUuid;
  readonly records: readonly MemberRecord[];
  /** Makes a record durable. */
  readonly save: (record: MemberRecord) => Promise<void>;
  readonly allocateId: () => Promise<number>;
  /** The active feature level: members below it are refused. */
  readonly featureLevel: () => number;
  /** Called after a record or the configuration has changed. */
  readonly onChanged: () => void;
}

/** Owned by the coordinator for one term of leadership. */
export class MemberReconciler {
  readonly #options: MemberReconcilerOptions;
  readonly #records = new Map<number, MemberRecord>();
  /** The last announcement of each member. */
  readonly #announced = new Map<number, MemberWithUuid>();
  readonly #beganMs: number;
  /** Serializes all changes of records and of the configuration, so that each is decided on the result of the last. */
  readonly #changes = new TaskQueue();
  #isStepping = false;
  #isClosed = false;

  constructor(options: MemberReconcilerOptions) {
    this.#options = options;
    this.#beganMs = options.clock.monotonicMs();
    for (const record of options.records) this.#records.set(record.memberId, record);
  }

  /** The members that are not removed, by id. */
  present(): readonly MemberRecord[] {
    return [...this.#records.values()]
      .filter(({ state }) => state !== "removed")
      .sort((a, b) => a.memberId - b.memberId);
  }

  /** The present members in protobuf form, with their health as the leader sees it. */
  list(): PdMemberInit[] {
    const { group, self } = this.#options;
    const progress = new Map(group.progress().map((peer) => [peer.memberId, peer]));
    const me = self();
    const { memberId: own } = me;
    const present: MemberRecord[] = [...this.present()];
    // The founding member has no record until its first reconcile.
    if (!this.#records.has(own)) present.push({ ...me, state: "member" });
    const ledMs = this.#options.clock.monotonicMs() - this.#beganMs;
    return present.map((record) => {
      const peer = progress.get(record.memberId);
      const leader = record.memberId === own;
      const healthy = leader || (peer !== undefined && isRecentlyActive(peer));
      const silentMs = leader ? 0 : Math.floor(Math.min(peer?.silentMs ?? ledMs, ledMs));
      return { ...memberToProto(record), leader, voter: peer?.isVoter ?? false, healthy, silentMs };
    });
  }

  /**
   * Gives a new member its id, or a known one (same uuid) the same id again. Throws DISK_LOST if the name is registered
   * with another uuid, STALE_IDENTITY for a removed identity, OPERATION_REFUSED at the member limit,
   * VERSION_UNSUPPORTED.
   */
  add(request: Omit<MemberWithUuid, "memberId" | "incarnation">): Promise<number> {
    this.#requireLevel(request.name, request.featureLevel);
    return this.#changes.run(async () => {
      const known = [...this.#records.values()].find(({ uuid }) => uuid === request.uuid);
      if (known !== undefined) {
        requirePresent(known);
        return known.memberId;
      }
      const present = this.present();
      const sameName = present.find(({ name }) => name === request.name);
      if (sameName !== undefined) {
        throw new RheaError(
          "DISK_LOST",
          `PD member name ${request.name} belongs to member ${sameName.memberId}: a member under a known name without its identity has lost its disk; ` +
            "remove that member and start a new one under another name",
        );
      }
      if (present.length >= MAX_MEMBERS) {
        const count = `PD has ${present.length} members, ${MAX_MEMBERS} are allowed`;
        throw new RheaError("OPERATION_REFUSED", `${count}: remove one before ${request.name} joins`);
      }
      const memberId = await this.#options.allocateId();
      await this.#save({ ...request, memberId, incarnation: 0, state: "joining" });
      this.#options.logger.log("info", "adding a PD member", {
        memberId,
        name: request.name,
        address: request.address,
      });
      return memberId;
    });
  }

  /** Whether the metadata lists this exact member. */
  knows({ memberId, uuid }: Pick<MemberWithUuid, "memberId" | "uuid">): boolean {
    const known = this.#records.get(memberId);
    return known !== undefined && (known.uuid === "" || known.uuid === uuid);
  }

  /**
   * Notes a member's current address. Throws STALE_IDENTITY for an unknown or removed id. The record is written
   * asynchronously, because the write may need that member's vote, and the member may need this response first. The
   * member repeats the announcement until it sees the record.
   */
  announce(announcement: MemberWithUuid): void {
    this.#requireLevel(announcement.name, announcement.featureLevel);
    const known = this.#records.get(announcement.memberId);
    if (known === undefined || !this.knows(announcement)) {
      throw new RheaError(
        "STALE_IDENTITY",
        `PD member ${announcement.memberId} (${announcement.name}) is not in this cluster: its data directory belongs to another`,
      );
    }
    requirePresent(known);
    // Only a copy of the leader's data directory can announce the leader's id. It must not change the leader's address.
    if (announcement.memberId === this.#options.self().memberId) return;
    if (announcement.incarnation < (this.#announced.get(announcement.memberId) ?? known).incarnation) return;
    this.#announced.set(announcement.memberId, announcement);
    this.step();
  }

  /** Removes a member permanently; resolves when it has left the configuration. Idempotent. */
  async remove(name: string, origin: string): Promise<void> {
    const { clock, scheduler, group, logger } = this.#options;
    await this.#changes.run(async () => {
      const record = this.#byName(name);
      if (record === undefined || record.state === "removing") return;
      const refusal = removalRefusal(record.memberId, group.progress());
      if (refusal !== undefined)
        throw new RheaError("OPERATION_REFUSED", `PD member ${name} cannot be removed: ${refusal}`);
      logger.log("info", "removing a PD member", { memberId: record.memberId, name, origin });
      await this.#save({ ...record, state: "removing" });
    });
    const untilMs = clock.monotonicMs() + REMOVAL_WAIT_MS;
    for (;;) {
      await this.#reconcile();
      if (this.#isClosed) throw new RheaError("NOT_LEADER", "leadership of PD moved during the removal: retry");
      if (this.#byName(name) === undefined) return;
      if (clock.monotonicMs() >= untilMs) {
        throw new RheaError("CONF_CHANGE_BUSY", `PD member ${name} is not removed yet: retry`);
      }
      await sleep(scheduler, REMOVAL_POLL_MS);
    }
  }

  /** Moves PD's leadership to a member. */
  async transferTo(name: string): Promise<void> {
    const { group, self } = this.#options;
    const record = this.#byName(name);
    if (record === undefined) throw new RheaError("NOT_FOUND", `PD has no member ${name}`);
    if (record.memberId === self().memberId) return;
    const peer = group.progress().find(({ memberId }) => memberId === record.memberId);
    if (peer?.isVoter !== true || !isRecentlyActive(peer)) {
      const why =
        peer?.isVoter === true ? `has been unreachable for ${Math.round(peer.silentMs)} ms` : "is not a voter yet";
      throw new RheaError("OPERATION_REFUSED", `PD member ${name} cannot lead: it ${why}`);
    }
    await group.transferTo(record.memberId);
  }

  /** Makes the next step if there is one and none is in progress. Called from the leader's tick and after changes. */
  step(): void {
    if (this.#isStepping || this.#isClosed) return;
    void this.#reconcile();
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Runs until nothing is left to do now; a failure waits for the next tick. */
  async #reconcile(): Promise<void> {
    this.#isStepping = true;
    try {
      await this.#changes.run(async () => {
        await this.#saveAnnouncements();
        for (;;) {
          const { group, self } = this.#options;
          const step = this.#isClosed ? undefined : planStep(this.present(), group.progress(), self().memberId);
          if (step === undefined) return;
          await this.#run(step);
          this.#options.onChanged();
        }
      });
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      if (!this.#isClosed)
        this.#options.logger.log("warn", "a change of PD's members failed", { code, error: message });
    } finally {
      this.#isStepping = false;
    }
  }

  async #run(step: MemberStep): Promise<void> {
    const { group, logger } = this.#options;
    const { memberId } = step;
    logger.log("info", "PD membership", { ...step });
    switch (step.kind) {
      case "addLearner":
        return group.addPeer(memberId, "learner");
      case "promote":
        return group.addPeer(memberId, "voter");
      case "remove":
        return group.removePeer(memberId);
      case "handOver":
        await group.transferTo(memberId);
        this.#isClosed = true; // leadership has moved, though the callback has not fired yet
        return;
      case "settle": {
        const record = this.#records.get(memberId);
        if (record !== undefined) await this.#save({ ...record, state: step.state });
        return;
      }
    }
  }

  /** Persists the announced changes, and the leader's own record, which a founding member lacks. */
  async #saveAnnouncements(): Promise<void> {
    for (const member of [this.#options.self(), ...this.#announced.values()]) {
      const known = this.#records.get(member.memberId);
      // Without an address it does not listen yet.
      if (member.address === "" || (known !== undefined && !isOutdated(known, member))) continue;
      await this.#save({ ...member, state: known?.state ?? "member" });
    }
  }

  async #save(record: MemberRecord): Promise<void> {
    await this.#options.save(record);
    this.#records.set(record.memberId, record);
    this.#options.onChanged();
  }

  #byName(wanted: string): MemberRecord | undefined {
    return this.present().find(({ name }) => name === wanted);
  }

  #requireLevel(name: string, level: number): void {
    requireLevel(`PD member ${name}`, level, this.#options.featureLevel());
  }
}

function requirePresent({ state, memberId, name }: MemberRecord): void {
  if (state === "removed") throw removedMemberError(memberId, name);
}

/** Whether a record is out of date. */
export function isOutdated(known: MemberRecord, announcement: MemberWithUuid): boolean {
  return (
    known.address !== announcement.address ||
    (known.raftAddress ?? "") !== (announcement.raftAddress ?? "") ||
    known.version !== announcement.version ||
    known.featureLevel !== announcement.featureLevel ||
    known.uuid !== announcement.uuid
  );
}
