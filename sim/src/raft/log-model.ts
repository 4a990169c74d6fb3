/**
 * A reference model of one store's raft log, built from the records that the host wrote and compared with what recovery
 * finds.
 */
import type { GroupLog, LogRecord, RaftLog } from "@rhea/raft";

/** One group's part, as plain as it can be. */
export interface GroupLogModel {
  state: "live" | "destroyed" | "condemned";
  peerId: number;
  term: number;
  vote: number;
  truncatedIndex: number;
  /** Terms of the entries after the truncation point. */
  terms: number[];
  isInstalling: boolean;
}

/** Groups by id. */
export type LogModel = Map<number, GroupLogModel>;

/** Returns the last index of a group's modelled log. */
export function lastIndexOf(model: GroupLogModel): number {
  return model.truncatedIndex + model.terms.length;
}

/** Applies a log record to the model. */
export function applyRecord(table: LogModel, record: LogRecord): void {
  const model = table.getOrInsertComputed(record.groupId, () => fresh());
  switch (record.kind) {
    case "created":
      Object.assign(model, fresh(), { peerId: record.peerId, truncatedIndex: record.index });
      break;
    case "entries": {
      const first = record.entries[0];
      if (first === undefined) break;
      model.terms.length = first.index - model.truncatedIndex - 1;
      for (const entry of record.entries) model.terms.push(entry.term);
      break;
    }
    case "hardState":
      model.term = record.hardState.term;
      model.vote = record.hardState.vote;
      break;
    case "truncate":
      if (record.index <= model.truncatedIndex) break;
      model.terms.splice(0, record.index - model.truncatedIndex);
      model.truncatedIndex = record.index;
      break;
    case "install":
      model.truncatedIndex = record.index;
      model.terms = [];
      model.isInstalling = true;
      break;
    case "installed":
      model.isInstalling = false;
      break;
    case "destroyed":
      Object.assign(model, fresh(), { state: "destroyed", peerId: record.peerId });
      break;
    case "condemned":
      model.state = "condemned";
      break;
  }
}

export function copyTable(table: LogModel): LogModel {
  return new Map([...table].map(([groupId, model]) => [groupId, { ...model, terms: [...model.terms] }]));
}

/** Builds a model from an open log. */
export function readTable(log: RaftLog): LogModel {
  const table: LogModel = new Map();
  for (const group of log.groups()) {
    const { lifecycle, hardState, truncatedIndex, lastIndex, pendingInstall } = group;
    const terms: number[] = [];
    if (lifecycle.state === "live") for (let i = truncatedIndex + 1; i <= lastIndex; i++) terms.push(group.term(i));
    const { state, peerId } = lifecycle;
    const isInstalling = pendingInstall !== undefined;
    table.set(group.groupId, { ...hardState, state, peerId, truncatedIndex, terms, isInstalling });
  }
  return table;
}

/**
 * Says how a recovered log differs from the model; undefined if it does not. With `mayMarkCorrupt` it may have marked
 * groups corrupt (`condemned` in the log's API).
 */
export function differenceOf(table: LogModel, log: RaftLog, mayMarkCorrupt: boolean): string | undefined {
  for (const group of log.groups()) {
    if (mayMarkCorrupt && group.lifecycle.state === "condemned") continue;
    const model = table.get(group.groupId);
    if (model === undefined) return `group ${group.groupId} was never written`;
    const what = differenceOfGroup(model, group);
    if (what !== undefined) return `group ${group.groupId}: ${what}`;
  }
  for (const [groupId] of table) if (log.group(groupId) === undefined) return `group ${groupId} is gone`;
  return undefined;
}

function differenceOfGroup(model: GroupLogModel, group: GroupLog): string | undefined {
  const { lifecycle, hardState, truncatedIndex, lastIndex, pendingInstall } = group;
  if (lifecycle.state !== model.state) return `it is ${lifecycle.state}, not ${model.state}`;
  if (lifecycle.peerId !== model.peerId) return `it is peer ${lifecycle.peerId}, not ${model.peerId}`;
  if (model.state !== "live") return undefined;
  const { term, vote } = hardState;
  if (term !== model.term || vote !== model.vote) return `term ${term}, vote ${vote}, not ${model.term}, ${model.vote}`;
  if (truncatedIndex !== model.truncatedIndex || lastIndex !== lastIndexOf(model))
    return `entries (${truncatedIndex}, ${lastIndex}], not (${model.truncatedIndex}, ${lastIndexOf(model)}]`;
  for (const [i, expected] of model.terms.entries()) {
    const found = group.term(truncatedIndex + 1 + i);
    if (found !== expected) return `entry ${truncatedIndex + 1 + i} has term ${found}, not ${expected}`;
  }
  if ((pendingInstall !== undefined) !== model.isInstalling) return "the pending install differs";
  return undefined;
}

function fresh(): GroupLogModel {
  return { state: "live", peerId: 0, term: 0, vote: 0, truncatedIndex: 0, terms: [], isInstalling: false };
}
