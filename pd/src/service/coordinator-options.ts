import type { Environment } from "@rhea/common";
import type { ClusterSettings } from "../cluster/index.js";
import type { MemberGroup, MemberKeeper, ProvenMember } from "../members/index.js";
import type { PersistedState, Records } from "../metadata/index.js";
import type { HeartbeatHandler } from "../pipeline/index.js";
import type { Plugins } from "../plugins/index.js";
import type { SessionTable } from "./sessions.js";

export interface CoordinatorOptions extends Pick<Environment, "clock" | "scheduler" | "logger"> {
  readonly clusterId: number;
  /** Settings of the process; what SetClusterConfig persisted lies over them. */
  readonly settings: ClusterSettings;
  readonly records: Records;
  readonly persisted: PersistedState;
  /** PD's group, and this member in it. */
  readonly group: MemberGroup;
  readonly self: () => ProvenMember;
  readonly plugins?: Plugins | undefined;
  /** Of a guest: PD's members, which the host's coordinator keeps. */
  readonly hostMembers?: MemberKeeper;
  /** Of the host: its guests, which hear of members too and need a feature level of them. */
  readonly guests?: () =>
    { requiredLevel(): number; coordinators(): readonly { sessions: SessionTable }[] } | undefined;
  /** Handlers added from outside, in front of the one named. */
  readonly extraHandlers: readonly { readonly handler: HeartbeatHandler; readonly before: string | undefined }[];
  /** The records say something else now: another coordinator must take over from them. */
  readonly onRecordsReplaced: () => void;
}
