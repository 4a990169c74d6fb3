/**
 * Merges the client session tables (retry deduplication) of two regions after a region merge. Pure and deterministic.
 * It runs at apply and its records are replicated state, so changing them or their ranks needs a feature level.
 */
import type { SessionRecord } from "../format/session-record.js";
import { SessionTable, isClientId } from "./session-table.js";

type JoinResults = (a: string, b: string) => string;

/** The table with all its times `shiftMs` later. Watermarks are of the clients' clocks, and stay. */
export function shifted(table: SessionTable, shiftMs: number): SessionTable {
  const result = new SessionTable();
  for (const [id, record] of table.records())
    result.load(id, record.lruRank === 0 ? record : { ...record, usedAt: record.usedAt + shiftMs });
  return result;
}

/**
 * The result has every command of either table, and the higher of their floors (the lowest retained sequence number)
 * and watermarks (a user's eviction cutoff). `join` decides between two results of one command; by default `b` does.
 */
export function mergeTables(a: SessionTable, b: SessionTable, join: JoinResults = (_, ofB) => ofB): SessionTable {
  const [ofA, ofB] = [a.records(), b.records()];
  const united = [...new Set([...ofA.keys(), ...ofB.keys()])].flatMap((id) => {
    const [inA, inB] = [ofA.get(id), ofB.get(id)];
    const record = inA !== undefined && inB !== undefined ? joined(inA, inB, join) : (inA ?? inB);
    if (record === undefined) return [];
    if (!isClientId(id)) return [{ id, record }];
    // Where a table has no session of this client and user, it may have dropped one.
    const forgottenBy = (table: SessionTable, own: SessionRecord | undefined): number =>
      own?.user === record.user ? 0 : table.watermark(record.user);
    const oldestIssuedAt = Math.max(record.oldestIssuedAt, forgottenBy(a, inA), forgottenBy(b, inB));
    return [{ id, record: { ...record, oldestIssuedAt } }];
  });
  united.sort((x, y) => x.record.usedAt - y.record.usedAt || (x.id < y.id ? -1 : 1));
  const table = new SessionTable();
  // Ranks start at 1, also for watermarks, because rank 0 selects the old record format, which lacks their fields.
  for (const [at, { id, record }] of united.entries())
    table.load(id, { ...record, lruRank: isClientId(id) ? at + 1 : 1 });
  return table;
}

function joined(a: SessionRecord, b: SessionRecord, join: JoinResults): SessionRecord {
  const floor = Math.max(a.floor, b.floor);
  const results = new Map(a.results);
  for (const [seq, ofB] of b.results) {
    const ofA = results.get(seq);
    results.set(seq, ofA === undefined || ofB === undefined ? ofB : join(ofA, ofB));
  }
  return {
    ...(a.usedAt >= b.usedAt ? a : b),
    floor,
    newestIssuedAt: Math.max(a.newestIssuedAt, b.newestIssuedAt),
    oldestIssuedAt: Math.max(a.oldestIssuedAt, b.oldestIssuedAt),
    results: new Map([...results].filter(([seq]) => seq >= floor)),
  };
}
