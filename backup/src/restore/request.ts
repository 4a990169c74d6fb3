/** The options and dependencies of a restore. */
import type { RheaClient } from "@rhea/client";
import { prefixEnd, type KeyRange } from "@rhea/common";
import { keyspaceRange } from "@rhea/proto";
import type { PointSelector, Repository } from "../repository/restore-point.js";
import { ALL_KEYS } from "./materialize.js";
import type { Scratch } from "./scratch.js";

/** Keys and prefixes are Latin-1. A `key` is restored without the lock and the sequence of its name. */
export type RestoreScope =
  | { readonly kind: "cluster" }
  | { readonly kind: "key"; readonly key: string }
  | { readonly kind: "prefix"; readonly from: string; readonly to: string }
  | { readonly kind: "keyspace"; readonly from: string; readonly to: string; readonly owner?: string | undefined };

/** What to do if the target has data: fail, make it equal to the backup, or add only the keys that it lacks. */
export type ConflictPolicy = "refuse" | "replace" | "if-absent";

export interface RestoreRequest {
  readonly selector: PointSelector;
  readonly scope: RestoreScope;
  readonly onConflict: ConflictPolicy;
  /** The scope `cluster` is only the default, so `replace` is refused for a cluster that has data. */
  readonly isScopeImplied?: boolean | undefined;
  /** Lets a keyspace whose authentication was turned on after the backup be restored with it off. */
  readonly allowAuthOff?: boolean | undefined;
  /** Default: see `defaultMargins`. */
  readonly revisionMargin?: number | undefined;
  readonly sequenceMargin?: number | undefined;
}

export interface RestoreDependencies {
  readonly repository: Repository;
  /** An administrator's. It needs `forRestore` for a whole cluster, and the target's `restoreEpoch` to apply a plan. */
  readonly client: RheaClient;
  readonly scratch: Scratch;
  /** Unix time. */
  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /** Announces a phase, and returns the function that reports its progress. */
  startPhase(label: string, unit: "bytes" | "count"): (done: number, total: number) => void;
}

export function prefixRange(prefix: string): KeyRange {
  return { start: prefix, end: prefixEnd(prefix) ?? "" };
}

/** The part of the backup that a scope reads. */
export function sourceRange(scope: RestoreScope): KeyRange {
  if (scope.kind === "cluster") return ALL_KEYS;
  if (scope.kind === "key") return { start: scope.key, end: `${scope.key}\0` };
  return scope.kind === "prefix" ? prefixRange(scope.from) : keyspaceRange(scope.from);
}

/** The keys that a scope writes. Only a whole cluster's include the keyspaces, which begin at 0xffff. */
export function targetRange(scope: RestoreScope): KeyRange {
  if (scope.kind === "prefix" && scope.to === "") return { start: "", end: "\xff\xff" };
  return sourceRange("to" in scope ? { ...scope, from: scope.to } : scope);
}

export const targetPrefix = (scope: RestoreScope): string => (scope.kind === "prefix" ? scope.to : "");

export function targetKey(scope: RestoreScope, key: string): string {
  return scope.kind === "prefix" && scope.from !== scope.to ? scope.to + key.slice(scope.from.length) : key;
}
