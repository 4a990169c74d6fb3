/**
 * The field `counters` of an export's first record. The source may have issued versions, fencing tokens and sequence
 * numbers since, so an import adds a restore's margins to them (docs/internals/counters.md).
 */
import { RheaError, fromLatin1, type KeyRange } from "@rhea/common";
import type { RheaClient } from "@rhea/client";
import { MAX_RAISED_REVISION, clockRevision, defaultMargins, standbyCallsOf } from "@rhea/proto";
import { decodeBase64 } from "../base64.js";

/** Exports and imports work while PD is down, so they wait only briefly for it. */
const PD_TIMEOUT_MS = 2_000;
const NEEDS_ADMIN =
  "only an administrator's import raises fencing tokens and new sequences, so those of the source may be issued again";

/** A user's export lacks `revision` and `sequenceFloor`, which only an administrator may read. */
export interface ExportedCounters {
  /** In RFC 3339. The counters are at least this new. */
  readonly time: string;
  readonly clusterId?: number | undefined;
  readonly revision?: number | undefined;
  readonly sequenceFloor?: number | undefined;
  /** The exported range, where it is bounded. */
  readonly startBase64?: string | undefined;
  readonly endBase64?: string | undefined;
}

/** `range` is in Latin-1. */
export function countersAt(timeMs: number, { start, end }: KeyRange): ExportedCounters {
  const base64 = (key: string) => (key === "" ? undefined : fromLatin1(key).toString("base64"));
  return { time: new Date(timeMs).toISOString(), startBase64: base64(start), endBase64: base64(end) };
}

/** Undefined without PD. */
function clusterInfoOf({ admin }: RheaClient) {
  return admin.clusterInfo({ timeoutMs: PD_TIMEOUT_MS }).catch(() => undefined);
}

function undefinedIfDenied(thrown: unknown): undefined {
  if (RheaError.from(thrown).code !== "PERMISSION_DENIED") throw thrown;
  return undefined;
}

/** Call it before the keys are read. */
export async function readCounters(client: RheaClient, range: KeyRange, nowMs: number): Promise<ExportedCounters> {
  const info = await clusterInfoOf(client);
  const regions = info?.user ? undefined : await standbyCallsOf(client).fences(range, {}).catch(undefinedIfDenied);
  const highest = (name: "revision" | "sequenceFloor") => regions?.reduce((max, each) => Math.max(max, each[name]), 0);
  const counters = { revision: highest("revision"), sequenceFloor: highest("sequenceFloor") };
  return { ...countersAt(nowMs, range), clusterId: info?.clusterId, ...counters };
}

/** Throws INVALID_ARGUMENT. */
export function parseCounters(field: unknown): ExportedCounters {
  const { time, clusterId, revision, sequenceFloor, startBase64, endBase64 } = field as Record<string, unknown>;
  const isValid =
    typeof time === "string" &&
    Date.parse(time) >= 0 &&
    [clusterId, revision, sequenceFloor].every((one = 0) => Number.isSafeInteger(one) && Number(one) >= 0) &&
    [startBase64, endBase64].every((one = "") => typeof one === "string");
  if (isValid) return field as ExportedCounters;
  throw new RheaError("INVALID_ARGUMENT", '"counters" is not as rheactl export writes it: restore or remove the field');
}

/**
 * Call it before any key of the export is written, so that those get higher versions too. Resolves to the margin for
 * the export's sequences. The cluster that the export came from needs none, because its counters have never gone back.
 */
export async function raiseCounters(
  client: RheaClient,
  counters: ExportedCounters,
  nowMs: number,
  warn: (message: string) => void,
): Promise<number> {
  const { clusterId, revision, sequenceFloor = 0, startBase64 = "", endBase64 = "" } = counters;
  const [timeMs, info] = [Date.parse(counters.time), await clusterInfoOf(client)];
  if (info !== undefined && info.clusterId === clusterId && info.bootstrappedAt <= timeMs) return 0;
  const margins = defaultMargins(nowMs - timeMs);
  const bound = (text: string) => (text === "" ? undefined : decodeBase64(text, '"counters"'));
  const raise = {
    start: bound(startBase64),
    end: bound(endBase64),
    revision: Math.min(
      revision === undefined ? clockRevision(nowMs) : revision + margins.revision,
      MAX_RAISED_REVISION,
    ),
    sequenceFloor: Math.min(sequenceFloor + margins.sequence, Number.MAX_SAFE_INTEGER),
    repeatsBefore: Math.min(timeMs, nowMs),
  };
  const isRaised = !info?.user && (await client.raiseCounters(raise).then(() => true, undefinedIfDenied));
  if (isRaised !== true) warn(NEEDS_ADMIN);
  return margins.sequence;
}
