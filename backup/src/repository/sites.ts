/**
 * The records through which a primary and its standbys, the sites of a group, tell each other their state
 * (docs/internals/standby.md). Each site keeps its record in its own data, and publishes copies. They are stored as
 * JSON, so the field names are part of the format.
 */
import { RheaError } from "@rhea/common";
import type { Grant, Revocation } from "@rhea/proto";
import { createObject } from "../objects/create-object.js";
import { isRefusal } from "../objects/object-store.js";
import { isUnreadable } from "./read-blocks.js";
import type { ObjectRef, Repository } from "./restore-point.js";

const FORMAT = 1;
const NAME = /^sites\/(\d{1,16})\/record-\d{16}$/;
/** A reader may have listed the previous object. */
const KEPT_OBJECTS = 2;
const KEPT_EPOCHS = 32;

/** A period in which one cluster is the primary. */
export interface Epoch {
  readonly epoch: number;
  readonly clusterId: number;
  readonly sinceMs: number;
  /** The manifest with whose data it began. The first epoch has none. */
  readonly manifest?: string;
  /** For a switchover: where timestamps continue, and the object with the held locks and the expired keys. */
  readonly handover?: { readonly timestampsEndMs: number; readonly locks: string };
  /** For a forced failover: what it added to the counters. */
  readonly margins?: { readonly revision: number; readonly sequence: number };
  /** For a forced failover in another location than the one that the standby had followed. */
  readonly location?: string;
}

/** Where a primary archives now, by the names of manifests. */
export interface ArchiveHead {
  /** A complete point of the current segment, taken after every point that a standby can have applied elsewhere. */
  readonly manifest: string;
  /** A standby at `from`, or later in its segment, needs only the changes after this chain's `base`. */
  readonly link?: { readonly from: string; readonly base: string } | undefined;
}

/** What the primary has taken from native users, and a standby still gives. */
export interface WithdrawnAccess {
  /** With the primary's grants, or without any if it has removed the user. */
  readonly users: readonly { readonly name: string; readonly grants?: readonly Grant[] }[];
  readonly revocations: readonly Revocation[];
}

/** The restore point that a standby's data equals, with what a promotion needs even if the location is gone. */
export interface Position {
  readonly manifest: ObjectRef;
  readonly epoch: number;
  readonly earliestMs: number;
  readonly highestRevision: number;
  readonly sequenceFloor: number;
  readonly timestampMs: number;
  readonly withdrawn?: WithdrawnAccess | undefined;
}

/** A backup agent, and the role and location that it asks for. */
export interface AgentRecord {
  /** Raised above that of the agent before it, if the clocks disagree. */
  readonly startedMs: number;
  readonly settings: string;
  /** The start of the first of the consecutive agents with these settings. */
  readonly sinceMs: number;
}

export interface SiteRecord {
  /** The ID of the first primary. */
  readonly groupId: number;
  readonly clusterId: number;
  /**
   * `Fenced`: a former primary that a forced failover has replaced. It still has its own data. `Drill`: a standby
   * that is open for clients, which is never published.
   */
  readonly role: "Primary" | "Standby" | "Promoting" | "Fenced" | "Drill";
  readonly wantsPrimary: boolean;
  /** The recent ones, oldest first. */
  readonly epochs: readonly Epoch[];
  readonly head?: ArchiveHead | undefined;
  /** Set until a new standby has been found empty behind its fences. */
  readonly isJoining?: boolean | undefined;
  readonly position?: Position | undefined;
  /** Set from a forced failover until a location that the former primary has used has its epoch. */
  readonly isUnannounced?: boolean | undefined;
  /** Where it last found its group at work. A failover without the location is only for this one. */
  readonly location?: string | undefined;
  /** While it is set, the rows are of no single point. Without `after`, all rows are compared. */
  readonly applying?:
    | { readonly manifest: string; readonly after: ObjectRef | undefined; readonly epoch: number }
    | undefined;
  /** Fixed before a promotion or a drill begins, so that repeating it adds no margin twice. */
  readonly promotedRevision?: number | undefined;
  /** The point with the last writes of a primary that a forced failover has replaced. */
  readonly divergedPoint?: string | undefined;
  /** The newest agent that has changed the record. Agents of release 0.3.0 leave it as it is. */
  readonly agent?: AgentRecord | undefined;
}

export const encodeSite = (record: SiteRecord): string => JSON.stringify({ ...record, format: FORMAT });

/** Throws VERSION_UNSUPPORTED. */
export function decodeSite(text: string): SiteRecord {
  const { format, ...record } = JSON.parse(text) as SiteRecord & { format: number };
  if (format === FORMAT) return record;
  throw new RheaError("VERSION_UNSUPPORTED", `a standby's record has format ${format}: use a newer rheactl`);
}

export function currentEpoch({ epochs, groupId }: Pick<SiteRecord, "epochs" | "groupId">): Epoch {
  return epochs.at(-1) ?? { epoch: 1, clusterId: groupId, sinceMs: 0 };
}

/** The record's epochs, with a new one. */
export function withEpoch(record: SiteRecord, next: Omit<Epoch, "epoch">): Epoch[] {
  return [...record.epochs, { ...next, epoch: currentEpoch(record).epoch + 1 }].slice(-KEPT_EPOCHS);
}

/** A record of the cluster's group. A former member may have none of its own. */
export function siteOf(sites: readonly SiteRecord[], id: number): SiteRecord | undefined {
  return sites.find((site) => [site, ...site.epochs].some(({ clusterId }) => clusterId === id));
}

/** Whether the epoch's primary has announced a complete point. Unlike a point's time, this depends on no clock. */
export function hasHead(sites: readonly SiteRecord[], { epoch, clusterId }: Epoch): boolean {
  return sites.some(
    (site) => site.clusterId === clusterId && currentEpoch(site).epoch === epoch && site.head !== undefined,
  );
}

/** The record that knows the newest epoch. If two failovers began the same one, the lower cluster ID wins. */
export function bestInformed(own: SiteRecord, sites: readonly SiteRecord[]): SiteRecord {
  return sites.reduce((best, each) => {
    const [a, b] = [currentEpoch(each), currentEpoch(best)];
    return each.groupId === own.groupId && (a.epoch - b.epoch || b.clusterId - a.clusterId) > 0 ? each : best;
  }, own);
}

/** Stores a site's next object of a kind, and returns its name. Older ones are deleted where that is allowed. */
export async function putSiteObject(
  { store, codec }: Repository,
  { clusterId, generation }: { readonly clusterId: number; readonly generation: number },
  kind: "record" | "locks" | "probe",
  content: Buffer,
): Promise<string> {
  const prefix = `sites/${clusterId}/${kind}-`;
  const name = prefix + String(generation).padStart(16, "0");
  const isSame = async (stored: Buffer): Promise<boolean> => content.equals(await codec.decode(name, stored));
  await createObject(store, name, await codec.encode(name, content), isSame);
  const names: string[] = [];
  for await (const object of store.list(prefix)) names.push(object.name);
  try {
    for (const old of names.slice(0, -KEPT_OBJECTS)) await store.delete(old);
  } catch (thrown) {
    if (!isRefusal(thrown)) throw thrown;
  }
  return name;
}

/** Reads the newest record of each site, with one request while none has changed. */
export class SiteReader {
  /** The clusters whose records the last read skipped: damaged, newer, or encrypted with another key. */
  unreadable = new Map<number, RheaError>();
  readonly #repository: Repository;
  #cache = new Map<string, SiteRecord>();

  constructor(repository: Repository) {
    this.#repository = repository;
  }

  async read(): Promise<SiteRecord[]> {
    const { store, codec } = this.#repository;
    const newest = new Map<number, string>();
    for await (const { name } of store.list("sites/")) {
      const clusterId = NAME.exec(name)?.[1];
      if (clusterId !== undefined) newest.set(Number(clusterId), name);
    }
    const [records, unreadable] = [new Map<string, SiteRecord>(), new Map<number, RheaError>()];
    const load = async (name: string): Promise<SiteRecord> => {
      const stored = await store.get(name);
      if (stored === undefined) throw new RheaError("UNAVAILABLE", `${name} was replaced while it was read; retry`);
      return decodeSite((await codec.decode(name, stored)).toString());
    };
    for (const [clusterId, name] of newest) {
      try {
        records.set(name, this.#cache.get(name) ?? (await load(name)));
      } catch (thrown) {
        if (!isUnreadable(thrown)) throw thrown;
        unreadable.set(clusterId, RheaError.from(thrown));
      }
    }
    [this.#cache, this.unreadable] = [records, unreadable];
    return [...records.values()];
  }
}
