/** Formats an audit event as one line of JSON, whose size is bounded whatever a client sends. */
import { isUtf8 } from "node:buffer";
import { asBuffer, compareBytes, toLatin1 } from "../bytes.js";
import { jsonLine } from "../json-line.js";
import type { AuditEvent, AuditRange } from "./event.js";

/** The longest native key. Only etcd's can be longer. */
const KEY_BYTES = 4_096;
const NAME_LENGTH = 320;
/** Bytes of JSON for a line's keys and ranges together, and for its details. */
const LIST_BYTES = 64 << 10;
const DETAILS_BYTES = 64 << 10;
/** Marks a truncated key. No complete key ends like this, because its percent signs are escaped. */
const TRUNCATED = "%...";

const escape = (char: string): string => `%${char.charCodeAt(0).toString(16).toUpperCase()}`;
const jsonBytes = (value: unknown): number => Buffer.byteLength(jsonLine(value));

/** Percent-decoding the result gives the key's bytes. */
function keyText(key: Uint8Array): string {
  if (key.length > KEY_BYTES) return keyText(key.subarray(0, KEY_BYTES)) + TRUNCATED;
  return isUtf8(key) ? asBuffer(key).toString().replaceAll("%", "%25") : toLatin1(key).replace(/[%\x80-\xff]/g, escape);
}

const rangeText = ({ start, end }: AuditRange) => ({ start: keyText(start), end: keyText(end) });

function nameText(name: string | undefined): string | undefined {
  return name === undefined || name.length <= NAME_LENGTH ? name : name.slice(0, NAME_LENGTH) + TRUNCATED;
}

/** Converts items until the budget is used up. */
function within<Item, Text>(budget: { bytes: number }, items: readonly Item[], textOf: (item: Item) => Text): Text[] {
  const texts: Text[] = [];
  for (const item of items) {
    const text = textOf(item);
    if ((budget.bytes -= jsonBytes(text) + 1) < 0) break;
    texts.push(text);
  }
  return texts;
}

const lower = (a: Uint8Array, b: Uint8Array): Uint8Array => (compareBytes(a, b) <= 0 ? a : b);
const higher = (a: Uint8Array, b: Uint8Array): Uint8Array => (compareBytes(a, b) >= 0 ? a : b);

/** The smallest range that covers what did not fit, so that a search for a key still finds the line. */
function summaryOf(keys: readonly Uint8Array[], ranges: readonly AuditRange[]) {
  const count = keys.length + ranges.length;
  if (count === 0) return undefined;
  const ends = ranges.map(({ end }) => end);
  if (keys.length > 0) ends.push(Buffer.concat([keys.reduce(higher), Uint8Array.of(0)]));
  const start = [...keys, ...ranges.map((range) => range.start)].reduce(lower);
  return { count, ...rangeText({ start, end: ends.find(({ length }) => length === 0) ?? ends.reduce(higher) }) };
}

/** Converts protobuf fields to JSON, without the unset ones. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return keyText(value);
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value ?? undefined;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, plain(inner)]));
}

function detailsOf({ details }: AuditEvent): unknown {
  if (details === undefined) return undefined;
  const converted = plain(details);
  return jsonBytes(converted) > DETAILS_BYTES ? { truncated: true } : converted;
}

/** Returns less than 200 KiB, without a line break. `timeMs` is Unix time. */
export function auditLine(event: AuditEvent, server: string, timeMs: number): string {
  const { keys: allKeys = [], ranges: allRanges = [] } = event;
  const budget = { bytes: LIST_BYTES };
  const ranges = within(budget, allRanges, rangeText);
  const keys = within(budget, allKeys, keyText);
  return jsonLine({
    // Must stay first: users pick audit lines out of a pod's output by this prefix (docs/operating/audit.md).
    log: "audit",
    time: new Date(timeMs).toISOString(),
    server,
    api: event.api,
    user: nameText(event.user),
    role: nameText(event.role),
    guest: event.guest,
    claimedUser: nameText(event.claimedUser),
    certificate: nameText(event.certificate),
    serviceAccount: nameText(event.serviceAccount),
    author: nameText(event.author),
    address: event.address,
    keyspace: nameText(event.keyspace),
    operation: nameText(event.operation),
    keys: keys.length === 0 ? undefined : keys,
    ranges: ranges.length === 0 ? undefined : ranges,
    omitted: summaryOf(allKeys.slice(keys.length), allRanges.slice(ranges.length)),
    read: event.read,
    details: detailsOf(event),
    outcome: event.outcome,
    code: event.code,
    reason: event.reason,
    revision: event.revision,
    version: event.version,
    versions: event.versions?.slice(0, keys.length),
  });
}
