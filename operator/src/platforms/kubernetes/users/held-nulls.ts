/** The parts of a RheaCluster's spec in which a dropped null would widen access or delete backups. Pure. */
import type { RheaClusterSpec } from "../../../api/index.js";
import type { Blocked } from "../../../plan/index.js";
import type { RheaClusterObject } from "../deps.js";
import { droppedNulls, fieldAt, nullMessage, type FieldPath } from "../null-fields.js";

const GUARDED: readonly FieldPath[] = [
  ["teams"],
  ["networkPolicy"],
  ["etcd", "clientNamespaceSelector"],
  ["etcd", "service", "loadBalancerSourceRanges"],
  ["gateway", "service", "loadBalancerSourceRanges"],
  ["gateway", "proxyGroups"],
  ["backup", "retention"],
];

const isWithin = (path: FieldPath, part: FieldPath): boolean => part.every((name, at) => path[at] === name);

function withField(parent: unknown, [name, ...rest]: FieldPath, value: unknown): unknown {
  if (name === undefined) return value;
  const { [name]: child, ...others } = (parent ?? {}) as Record<string, unknown>;
  const changed = withField(child, rest, value);
  return changed === undefined ? others : { ...others, [name]: changed };
}

/** The spec, in which each guarded part that has a null is as in `applied`, the last spec in force. */
export function withoutNulls(object: RheaClusterObject, applied: Partial<RheaClusterSpec>): RheaClusterSpec {
  const nulls = droppedNulls(object);
  return GUARDED.filter((part) => nulls.some((path) => isWithin(path, part))).reduce((spec, part) => {
    const before = fieldAt(applied, part);
    // Without the others, more would be open than with what is left of them.
    return before === undefined && part[0] !== "teams" ? spec : (withField(spec, part, before) as RheaClusterSpec);
  }, object.spec);
}

export function reportNulls(object: RheaClusterObject): Blocked[] {
  const nulls = droppedNulls(object).filter((path) => GUARDED.some((part) => isWithin(path, part)));
  if (nulls.length === 0) return [];
  const reason = nullMessage(nulls, "the earlier settings there stay in force");
  return [{ object: "spec", reason, isRefusedWrite: true, conditionReason: "NullField" }];
}
