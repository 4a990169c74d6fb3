import type { Environment } from "@rhea/common";
import type { ClusterSettings } from "../cluster/index.js";
import type { MemberGroup, MemberReconciler, MemberWithUuid } from "../members/index.js";
import type { PersistedState, Records } from "../metadata/index.js";
import type { Plugins } from "../plugins/index.js";
import type { SessionTable } from "./sessions.js";

/** What PD's leader needs to serve one cluster: its own (the host), or one that shares this PD (a guest). */
export interface CoordinatorOptions extends Pick<Environment, "clock" | "scheduler" | "logger"> {
  readonly clusterId: number;
  /** The process's settings, which SetClusterConfig overrides. */
  readonly settings: ClusterSettings;
  readonly records: Records;
  readonly persisted: PersistedState;
  /** PD's group, and this member in it. */
  readonly group: MemberGroup;
  readonly self: () => MemberWithUuid;
  readonly plugins?: Plugins | undefined;
  /** For a guest: PD's members, which the host's coordinator manages. */
  readonly hostMembers?: MemberReconciler;
  /** For the host: its guests, which are notified of member changes and require a feature level of the members. */
  readonly guests?: () =>
    | { requiredLevel(): number; coordinators(): readonly { sessions: SessionTable }[] }
    | undefined;
  /** The persisted metadata was replaced, so a new coordinator must load it. */
  readonly onRecordsReplaced: () => void;
}
