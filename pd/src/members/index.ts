/**
 * members: PD's own raft membership: member records, each process's address cache, the leader's reconciler, and
 * joining. Used by the service and by process startup; it knows nothing of stores and regions.
 */
export { Announcer } from "./announcer.js";
export { joinMembers } from "./join.js";
export type { MemberGroup } from "./member-group.js";
export { MemberRegistry } from "./member-registry.js";
export { isOutdated, MemberReconciler } from "./member-reconciler.js";
export type { MemberWithUuid } from "./member-reconciler.js";
export { memberFromRecord, memberToProto, memberToRecord, removedMemberError } from "./member.js";
export type { MemberRecord } from "./member.js";
