/**
 * A manifest describes one restore point. It is a line of JSON, followed by row blocks too small for an object of their
 * own. `ManifestBody` is stored as it is, so its field names are part of the format.
 */
import { RheaError, type KeyRange } from "@rhea/common";
import type { Cut, RangeState } from "../cut/cut.js";
import { corruptObject } from "../objects/object-header.js";
import { chainOfData, parseChain, parseManifestName, type ManifestEntry } from "./names.js";
import { isUnreadable, objectRef, readObject } from "./read-blocks.js";
import type { BlockRef, ClusterMetadata, ObjectRef, Repository } from "./restore-point.js";

const FORMAT = 1;

/** `object` indexes the manifest's `objects`. One past the end stands for the bytes after the manifest's JSON. */
export type StoredBlock = readonly [object: number, offset: number, bytes: number, rowCount: number];

export interface RangeUpdate<Block = BlockRef> extends RangeState {
  /** Whether `blocks` are all rows of the range, or changes to the archived range that contains it. */
  readonly isFullCopy: boolean;
  readonly blocks: readonly Block[];
}

/** Where a restored cluster came from, if that cluster's backups are in the same repository. */
export interface Origin {
  /** The original cluster, through any number of restores. */
  readonly clusterId: number;
  /** When the restored cluster was first archived. */
  readonly timeMs: number;
}

export interface ManifestBody<Block = StoredBlock> {
  readonly clusterId: number;
  readonly timeMs: number;
  /** The previous manifest. A base has none. */
  readonly parent: ObjectRef | undefined;
  /** The key that encrypts the whole chain, if any. */
  readonly keyId: string | undefined;
  /** The incarnation ids of the store processes that took part. */
  readonly storeBoots: readonly string[];
  /** The name of its RheaCluster, if known. Unlike the id, it stays when a lost cluster is created again. */
  readonly clusterName?: string | undefined;
  readonly restoredFrom?: Origin | undefined;
  /** The ids of the last points that this cluster was restored from, in any location. Absent before release 0.5.0. */
  readonly restoredPoints?: readonly string[] | undefined;
  /** Set if the cluster began empty, and nobody had checked for a former cluster's backups. */
  readonly isUnchecked?: true | undefined;
  /** When the cluster began empty, in Unix time by PD's clock. It tells clusters with the same id apart. */
  readonly bootstrappedAtMs?: number | undefined;
  readonly highestRevision: number;
  readonly metadata: ClusterMetadata | undefined;
  readonly gaps: Cut["gaps"];
  /** Only a base lists objects of other chains. Retention relies on that. */
  readonly objects: readonly ObjectRef[];
  /** In key order. Ranges that are neither here nor in `gaps` are unchanged. */
  readonly updates: readonly RangeUpdate<Block>[];
}

/**
 * Invariant: each block's `object` is `self` or an element of `objects`, never a copy. Verification matches them by
 * identity, and would silently skip any other block.
 */
export interface Manifest extends ManifestBody<BlockRef> {
  readonly entry: ManifestEntry;
  readonly self: ObjectRef;
  readonly content: Buffer;
}

/** Returns the path of the first invalid field, or undefined. */
type Check = (value: unknown) => string | undefined;

const is =
  (predicate: (value: unknown) => boolean): Check =>
  (value) =>
    predicate(value) ? undefined : "";
const text = (pattern = /^/): Check => is((value) => typeof value === "string" && pattern.test(value));
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined ? undefined : check(value);
const count = is((value) => Number.isSafeInteger(value) && Number(value) >= 0);
const time = is((value) => Number.isFinite(value) && Number(value) >= 0);
const key = text(/^[^\u0100-\uffff]*$/);

function list(check: Check): Check {
  return (value) => {
    if (!Array.isArray(value)) return "";
    const at = value.findIndex((item) => check(item) !== undefined);
    return at < 0 ? undefined : `[${at}]${check(value[at]) ?? ""}`;
  };
}

function record(fields: Readonly<Record<string, Check>>): Check {
  const checks = Object.entries(fields);
  return (value) => {
    if (typeof value !== "object" || value === null) return "";
    for (const [name, check] of checks) {
      const path = check((value as Record<string, unknown>)[name]);
      if (path !== undefined) return `.${name}${path}`;
    }
    return undefined;
  };
}

const reference = (parse: (name: string) => unknown): Check =>
  record({
    name: is((name) => typeof name === "string" && parse(name) !== undefined),
    bytes: count,
    sha256: text(/^[0-9a-f]{64}$/),
  });

const checkShape = record({
  format: is((value) => value === FORMAT),
  clusterId: count,
  timeMs: count,
  parent: optional(reference(parseManifestName)),
  keyId: optional(text()),
  storeBoots: list(text()),
  clusterName: optional(text()),
  restoredFrom: optional(record({ clusterId: count, timeMs: time })),
  restoredPoints: optional(list(text())),
  isUnchecked: optional(is((value) => value === true)),
  bootstrappedAtMs: optional(count),
  highestRevision: count,
  metadata: optional(record({ timeMs: time, featureLevel: count, config: record({}), timestamp: text(/^\d+$/) })),
  gaps: list(record({ start: key, end: key, reason: text() })),
  objects: list(reference(chainOfData)),
  updates: list(
    record({
      start: key,
      end: key,
      revision: count,
      regionTimeMs: time,
      sequenceFloor: count,
      isFullCopy: is((value) => typeof value === "boolean"),
      blocks: list(
        is((block) => Array.isArray(block) && block.length === 4 && block.every((n) => count(n) === undefined)),
      ),
    }),
  ),
});

function isOrdered(ranges: readonly KeyRange[]): boolean {
  return ranges.every(({ start, end }, at) => {
    const next = ranges[at + 1];
    return end === "" ? next === undefined : start < end && end <= (next?.start ?? end);
  });
}

function inconsistency(entry: ManifestEntry, body: ManifestBody, inlineBytes: number): string | undefined {
  const { clusterId, baseSegment } = parseChain(entry.chain);
  if (body.clusterId !== clusterId || body.timeMs !== entry.timeMs || entry.isComplete !== (body.gaps.length === 0))
    return "its content does not match its name";
  const parent = parseManifestName(body.parent?.name ?? "");
  const isBase = entry.segment === baseSegment && entry.index === 0;
  if (isBase ? parent !== undefined : parent?.chain !== entry.chain || parent.timeMs >= entry.timeMs)
    return "its parent is not an earlier manifest of its chain";
  if (!isOrdered(body.updates) || !isOrdered(body.gaps)) return "its ranges overlap or are out of order";
  const sizes = [...body.objects.map(({ bytes }) => bytes), inlineBytes];
  const fits = ([object, offset, bytes]: StoredBlock) => offset + bytes <= (sizes[object] ?? -1);
  return body.updates.every(({ blocks }) => blocks.every(fits)) ? undefined : "a block lies outside its object";
}

export function encodeManifest(body: ManifestBody, inline: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(`${JSON.stringify({ format: FORMAT, ...body })}\n`), inline]);
}

/** Throws VERSION_UNSUPPORTED for a newer format, and CORRUPTION for anything else that is invalid. */
export function parseManifest(entry: ManifestEntry, content: Buffer): Manifest {
  const invalid = (problem: string) => corruptObject(entry.name, `is not a valid manifest: ${problem}`);
  const inlineOffset = content.indexOf("\n") + 1;
  let json: unknown;
  try {
    json = JSON.parse(content.toString("utf8", 0, inlineOffset));
  } catch {
    throw invalid("it does not begin with a line of JSON");
  }
  const format = (json as { format?: unknown } | null)?.format;
  if (typeof format === "number" && format > FORMAT)
    throw new RheaError(
      "VERSION_UNSUPPORTED",
      `backup object ${entry.name} has format ${format}, and this version reads up to ${FORMAT}: use a newer rheactl`,
    );
  const path = checkShape(json);
  if (path !== undefined) throw invalid(`$${path} is missing or malformed`);
  const body = json as ManifestBody;
  const problem = inconsistency(entry, body, content.length - inlineOffset);
  if (problem !== undefined) throw invalid(problem);

  const self = objectRef(entry.name, content);
  const toRef = ([index, offset, bytes, rowCount]: StoredBlock): BlockRef => {
    const object = body.objects[index] ?? self;
    return { object, offset: object === self ? inlineOffset + offset : offset, bytes, rowCount };
  };
  const updates = body.updates.map((update) => ({ ...update, blocks: update.blocks.map(toRef) }));
  return { ...body, updates, entry, self, content };
}

export async function readManifest(repository: Repository, entry: ManifestEntry): Promise<Manifest> {
  return parseManifest(entry, await readObject(repository, entry.name));
}

/** Skips manifests that are damaged, of a newer format or encrypted with another key. */
export async function firstReadable(
  repository: Repository,
  entries: readonly ManifestEntry[],
): Promise<Manifest | undefined> {
  for (const entry of entries) {
    try {
      return await readManifest(repository, entry);
    } catch (thrown) {
      if (!isUnreadable(thrown)) throw thrown;
    }
  }
  return undefined;
}
