/**
 * metadata: what PD keeps for ever, in a replicated key-value store of its own (group 1). Used by the service:
 * everything is loaded when leadership begins, changes are written as they happen. It decides nothing and caches
 * nothing.
 */
export { openEngineMetadata } from "./engine-metadata.js";
export { GuestMetadata } from "./guest-metadata.js";
export { IdAllocator } from "./id-allocator.js";
export type { EngineMetadataOptions, EngineMetadataStore } from "./engine-metadata.js";
export { FIRST_MEMBER, markReady, openMemberIdentity, setMemberId, verifyMemberIdentity } from "./member-identity.js";
export type { MemberIdentity } from "./member-identity.js";
export type { MetadataEntry, MetadataStore } from "./metadata-store.js";
export { FIRST_ID, Records } from "./records.js";
export type { PersistedState } from "./records.js";
export { WriteBehind } from "./write-behind.js";
