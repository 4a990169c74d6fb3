/**
 * embedded: a store and its client in the caller's process. Called by applications. It schedules nothing: either a
 * separate PD does, or nodes and regions are fixed by the options. It installs no signal handlers, sets no flags and
 * never ends the process.
 */
export { embed, initNode, readOptions } from "./env-node/embed.js";
export type { EmbeddedRhea } from "./env-node/embed.js";
export type { EmbedOptions, Handler, NodeClient, PlacementDriverOptions, StoreOptions, TlsOptions } from "./options.js";
export type { NodeHealth } from "./env-node/node-status.js";
export type { HealthCheck, Invocation, MissedRange } from "@rhea/store";
export type { Logger, LogLevel } from "@rhea/common";
export type { LevelLogger } from "@rhea/common/env-node";
// Whoever has installed only this package needs the client's errors and types too.
// oxlint-disable-next-line no-restricted-imports -- `connect` is passed on, not called
export * from "@rhea/client";
