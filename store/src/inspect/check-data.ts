/**
 * The integrity check behind `rheactl offline data verify`: reads a stopped store's engine, and continues past
 * corruption. It skips rows that await deletion, and verifies only the checksum of some local records.
 */
import { overlaps, subtractRanges, type Disk, type KeyRange } from "@rhea/common";
import {
  userKeyOf,
  KeyVersion,
  decodeStoredHistory,
  PolicyParts,
  TxnIntent,
  TxnRecord,
  decodeLock,
  type RowPrefix,
} from "@rhea/proto";
import { readChunks } from "../changelog/change-log.js";
import { readFeatureLevel } from "../base/feature-level.js";
import { decodeChangeLog } from "../format/changes.js";
import * as keys from "../format/keys.js";
import { verifyChecksum, decodeJsonRecord } from "../format/region-record.js";
import { decodeSession } from "../format/session-record.js";
import { decodeEnvelope } from "../format/value-envelope.js";
import { decodeRetainedRecord } from "../retention/retained-record.js";
import { rowsInFiles } from "../retention/retained-rows.js";
import type { KvEngine, KvEntry } from "../kv/engine.js";
import { decodeSequence } from "../region/commands/decision.js";
import { Findings, type Finding, type Subject } from "./findings.js";
import { readRegions, type LoggedGroup, type StoppedRegion } from "./stopped-regions.js";

export interface DataCheckOptions {
  readonly kv: KvEngine;
  readonly disk: Disk;
  readonly retainedDirectory: string;
  /** The Raft groups in the store's log; undefined if the log is unavailable. */
  readonly groups: readonly LoggedGroup[] | undefined;
}

/** What was read, and what is damaged. */
export interface DataCheck {
  readonly checked: CheckCounts;
  readonly findings: readonly Finding[];
}

interface CheckCounts {
  regions: number;
  kept: number;
  /** The rows of all user namespaces, including retained and stray ones. */
  rows: number;
  chunks: number;
}

interface Check extends DataCheckOptions {
  readonly findings: Findings;
  readonly checked: CheckCounts;
}

/** The owner of a range's rows. Without a subject, they await deletion and are not checked. */
interface Claim extends KeyRange {
  readonly subject: Subject | undefined;
}

const STORE = { kind: "store" } as const;
const STRAY = { kind: "stray" } as const;
const ALL = { start: "", end: "" } as const;
const ROWS: Record<RowPrefix, { name: string; decode: ((value: Buffer) => unknown) | undefined }> = {
  [keys.DATA]: { name: "value", decode: undefined },
  [keys.KEYSPACES]: { name: "keyspace's row", decode: undefined },
  [keys.HISTORY]: { name: "key's history", decode: decodeStoredHistory },
  [keys.VERSIONS]: { name: "version", decode: (value) => KeyVersion.decode(value) },
  [keys.POLICIES]: { name: "policy", decode: (value) => PolicyParts.decode(value) },
  [keys.LOCKS]: { name: "lock", decode: decodeLock },
  [keys.SEQUENCES]: { name: "sequence", decode: decodeSequence },
  [keys.INTENTS]: { name: "transaction intent", decode: (value) => TxnIntent.decode(value) },
  [keys.TXN_RECORDS]: { name: "transaction record", decode: (value) => TxnRecord.decode(value) },
};

/**
 * Checks everything. Throws VERSION_UNSUPPORTED where a newer build has written the data, because an unknown format
 * would be mistaken for damage.
 */
export async function checkData(options: DataCheckOptions): Promise<DataCheck> {
  const check = { ...options, findings: new Findings(), checked: { regions: 0, kept: 0, rows: 0, chunks: 0 } };
  const { kv, findings, checked } = check;
  await checkFeatureLevel(check);
  const regions = await readRegions(kv, options.groups, findings);
  checked.regions = regions.filter(({ state }) => state !== "removed").length;
  const [owned, claimed] = claimsOf(regions);
  const gaps = findGaps(owned, findings);
  // A snapshot being installed may be of a wider range than its region's record still has.
  const isInstalling = regions.some(({ state }) => state === "landing");
  const others = [...(await checkRetained(check)), ...(await readClears(check)), ...claimed];
  for (const claim of [
    ...owned,
    ...assignGaps(gaps, [...others, { ...ALL, subject: isInstalling ? undefined : STRAY }]),
  ])
    await checkRows(check, claim);
  await checkChangeLogs(check, regions);
  for (const range of subtractRanges(keys.LOCAL_RANGE, keys.KNOWN_RANGES))
    await findings.scan(STORE, kv, range, async ({ value }) => {
      await findings.attempt(STORE, "a record", () => verifyChecksum(value, "record"));
    });
  for (const range of subtractRanges(ALL, [keys.LOCAL_RANGE, ...keys.KNOWN_RANGES]))
    await findings.scan(STORE, kv, range, () => findings.add(STRAY, "a row is of no kind that a store writes"));
  return { checked, findings: findings.list() };
}

async function checkFeatureLevel({ kv, findings }: Check): Promise<void> {
  const level = await findings.attempt(STORE, "the feature level", () => {
    const row = kv.get(keys.FEATURE_LEVEL_KEY);
    return row && verifyChecksum(row, "record");
  });
  if (level !== undefined) readFeatureLevel(kv);
}

/**
 * Returns the ranges of regions that hold data, sorted by start, and those of uninitialized or removed peers, which may
 * overlap others.
 */
function claimsOf(regions: readonly StoppedRegion[]): [owned: Claim[], claimed: Claim[]] {
  const [owned, claimed]: [Claim[], Claim[]] = [[], []];
  for (const { regionId: id, record, state } of regions) {
    if (record === undefined) continue;
    const { start, end } = record.descriptor;
    if (record.awaitingSnapshot || state === "removed") claimed.push({ start, end, subject: undefined });
    else owned.push({ start, end, subject: { kind: "region", id } });
  }
  return [owned.sort((a, b) => (a.start < b.start ? -1 : 1)), claimed];
}

/** Returns the ranges that `owned` does not cover, and reports overlaps within `owned` as findings. */
function findGaps(owned: readonly Claim[], findings: Findings): KeyRange[] {
  const gaps: KeyRange[] = [];
  /** The one that reaches furthest so far. */
  let last: Claim | undefined;
  for (const claim of owned) {
    const coveredTo = last?.end ?? "";
    if (last !== undefined && overlaps(last, claim)) {
      const ids = [last, claim].map(({ subject }) => (subject?.kind === "region" ? subject.id : 0));
      findings.add(STORE, `regions ${ids.join(" and ")} overlap`, claim.start);
    } else if (coveredTo < claim.start) gaps.push({ start: coveredTo, end: claim.start });
    if (last === undefined || (last.end !== "" && (claim.end === "" || claim.end > last.end))) last = claim;
  }
  return last?.end === "" ? gaps : [...gaps, { start: last?.end ?? "", end: "" }];
}

/** Gives each part of the gaps to the first claim that has it. */
function assignGaps(gaps: readonly KeyRange[], claims: readonly Claim[]): Claim[] {
  return gaps.flatMap((gap) => {
    const inGap = claims.filter((claim) => overlaps(claim, gap));
    return inGap.flatMap((claim, at) => {
      const parts = subtractRanges(gap, [...subtractRanges(ALL, [claim]), ...inGap.slice(0, at)]);
      return parts.map((part) => ({ ...part, subject: claim.subject }));
    });
  });
}

async function checkRows({ kv, findings, checked }: Check, { start, end, subject }: Claim): Promise<void> {
  if (subject === undefined) return;
  for (const namespace of keys.USER_NAMESPACES) {
    const { name } = ROWS[namespace];
    await findings.scan(subject, kv, keys.namespaceRange(namespace, start, end), (row) => {
      checked.rows++;
      if (subject.kind === "stray") findings.add(subject, `a ${name} belongs to no region`, userKeyOf(row.key));
      else if (!isValid(namespace, row)) findings.add(subject, `a ${name} is damaged`, userKeyOf(row.key));
    });
  }
}

function isValid(namespace: RowPrefix, { key, value }: KvEntry): boolean {
  try {
    const inner = decodeEnvelope(key, value);
    ROWS[namespace].decode?.(inner);
    return true;
  } catch {
    return false; // an unknown version is damage too: the feature level says that no newer build has written here
  }
}

/** Checks records, sessions and files of retained data; gives the ranges of those that lie in the engine. */
async function checkRetained(check: Check): Promise<Claim[]> {
  const { kv, findings, checked } = check;
  const claims: Claim[] = [];
  await findings.scan(STORE, kv, keys.RETAINED_RANGE, async ({ key, value }) => {
    const subject = { kind: "kept", id: keys.sequenceOfKey(key) } as const;
    const record = await findings.attempt(STORE, `the record of kept ${subject.id}`, () => decodeRetainedRecord(value));
    if (record === undefined) return;
    checked.kept++;
    await findings.scan(subject, kv, keys.retainedSessionRange(subject.id), async (session) => {
      await findings.attempt(subject, "a session", () => decodeSession(session.value));
    });
    if (record.place === "engine") claims.push({ start: record.descriptor.start, end: record.descriptor.end, subject });
    else await findings.attempt(subject, "a file", () => checkRetainedFiles(check, subject));
  });
  return claims;
}

async function checkRetainedFiles(
  { disk, retainedDirectory, findings, checked }: Check,
  subject: Subject & { id: number },
) {
  for await (const rows of rowsInFiles(disk, `${retainedDirectory}/${subject.id}`)) {
    checked.rows += rows.length;
    for (const { kind, key } of rows)
      if (kind === "damaged") findings.add(subject, "a row is damaged", key.toString("latin1"));
  }
}

async function readClears({ kv, findings }: Check): Promise<Claim[]> {
  const claims: Claim[] = [];
  await findings.scan(STORE, kv, keys.PENDING_CLEAR_RANGE, async ({ value }) => {
    const read = () => decodeJsonRecord(value, "pending clear") as KeyRange;
    const range = await findings.attempt(STORE, "the record of a range that is to be cleared", read);
    if (range !== undefined) claims.push({ start: range.start, end: range.end, subject: undefined });
  });
  return claims;
}

/**
 * A damaged changelog is reported for each region that references it. An unreferenced one is deleted after the next
 * start.
 */
async function checkChangeLogs({ kv, findings, checked }: Check, regions: readonly StoppedRegion[]): Promise<void> {
  const readers = new Map<number, number[]>();
  for (const { regionId, record } of regions)
    for (const { logId } of record?.recording?.segments ?? []) readers.getOrInsert(logId, []).push(regionId);
  await findings.scan(STORE, kv, keys.CHANGE_LOG_RANGE, async ({ key, value }) => {
    const logId = keys.sequenceOfKey(key);
    const log = await findings.attempt(STORE, "the record of a changelog", () => decodeChangeLog(value));
    if (log === undefined || !readers.has(logId)) return;
    const reading = (async () => {
      for await (const _chunk of readChunks(kv, logId, log.start, log.end)) checked.chunks++;
    })();
    for (const id of readers.get(logId) ?? [])
      await findings.attempt({ kind: "region", id }, "its changelog", () => reading);
  });
}
