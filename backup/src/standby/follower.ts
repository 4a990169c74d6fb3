/**
 * Brings a standby from one restore point to a later one: checks every object, records "applying", writes, and records
 * the new position. An interrupted point is finished before any other begins.
 */
import { timestampParts } from "@rhea/client";
import { RheaError, sleep, type KeyRange } from "@rhea/common";
import { ROW_KINDS, VERSION_ROWS_LEVEL, engineRange, rowPrefixes, type ClusterConfigInit } from "@rhea/proto";
import type { AgentOptions } from "../agent/agent.js";
import { listHeads, listSegmentFrom } from "../repository/chain.js";
import { earliestTimeOf } from "../repository/data-order.js";
import { readManifest, type Manifest } from "../repository/manifest.js";
import { entryNamed, isAtOrAfter, type ManifestEntry } from "../repository/names.js";
import { isMissing, isUnreadable } from "../repository/read-blocks.js";
import { MAX_POINT_GAP_MS, type ObjectRef } from "../repository/restore-point.js";
import { currentEpoch, type ArchiveHead, type Position } from "../repository/sites.js";
import { intersectionOf, unionOf } from "../restore/layers.js";
import { ALL_KEYS, NAMESPACE, materializeRows, regionTimeAt } from "../restore/materialize.js";
import { preSplit } from "../restore/pre-split.js";
import type { Scratch } from "../restore/scratch.js";
import { partsFor, sideBySide } from "../restore/side-by-side.js";
import { readDelta } from "./delta.js";
import { newestPoint, requireLevelOf } from "./join.js";
import type { LocalSite } from "./local-site.js";
import { mirrorRows } from "./mirror-rows.js";
import { withdrawnAccess } from "./withdrawn-access.js";

const ARCHIVED_KINDS = rowPrefixes("restored", "resolved");
/** How long the objects of a point that a search has found may take to arrive in a replicated bucket. */
const ARRIVAL_LIMIT_MS = 15 * 60_000;

export interface FollowerOptions extends Pick<AgentOptions, "repository" | "env"> {
  readonly scratch: Scratch;
}

export function positionAt(manifest: Manifest, epoch: number, sequenceFloor = 0): Position {
  const { self, highestRevision, metadata } = manifest;
  const timestampMs = timestampParts(BigInt(metadata?.timestamp ?? 0)).physicalMs;
  return { manifest: self, epoch, earliestMs: earliestTimeOf(manifest), highestRevision, sequenceFloor, timestampMs };
}

function usersOf(config: ClusterConfigInit | null): string {
  // Each cluster gives a RheaUser's name its own suffix.
  const users = (config?.users?.list ?? []).map((user) => ({ ...user, name: user.name?.split(".", 2) }));
  return JSON.stringify(users.map((user) => JSON.stringify(user)).sort());
}

export class Follower {
  /** Whether the primary had other users or grants at the last point. */
  hasOtherUsers = false;
  readonly #site: LocalSite;
  readonly #options: FollowerOptions;
  #nextSearchMs = -Infinity;
  /** A search's result that is not whole yet. The next one would find a newer point, which is not whole either. */
  #awaited: { readonly head: ArchiveHead; readonly untilMs: number } | undefined;

  constructor(site: LocalSite, options: FollowerOptions) {
    this.#site = site;
    this.#options = options;
  }

  /**
   * Applies the newest whole point of the current epoch, and then throws if a newer one is not whole. `published` is
   * absent until the primary has said it.
   */
  async catchUp(published: ArchiveHead | undefined): Promise<void> {
    if (published !== undefined) return this.#catchUp(published);
    const nowMs = this.#options.env.clock.monotonicMs();
    const awaited = this.#awaited !== undefined && nowMs < this.#awaited.untilMs ? this.#awaited : undefined;
    const head = awaited?.head ?? (await this.#search());
    this.#awaited = undefined;
    try {
      await this.#catchUp(head);
    } catch (thrown) {
      if (head !== undefined && isMissing(thrown))
        this.#awaited = awaited ?? { head, untilMs: nowMs + ARRIVAL_LIMIT_MS };
      throw thrown;
    }
  }

  /** For a failover. The primary may have been lost before it could publish its last segment. */
  async lastHead(published: ArchiveHead | undefined): Promise<ArchiveHead | undefined> {
    const { repository } = this.#options;
    const { record } = this.#site;
    const { clusterId } = currentEpoch(record);
    if (published === undefined) return undefined;
    const isLater = ({ segment }: { segment: string }): boolean => segment > entryNamed(published.manifest).segment;
    if (!(await listHeads(repository.store, `${clusterId}-`)).some(isLater)) return published;
    const { entry } = await newestPoint(repository, record.clusterId, clusterId);
    return isLater(entry) ? { manifest: entry.name } : published;
  }

  async #catchUp(head: ArchiveHead | undefined): Promise<void> {
    const { epoch } = currentEpoch(this.#site.record);
    await this.#continue(epoch, head?.manifest);
    const { position, applying } = this.#site.record;
    const at = applying === undefined && position?.epoch === epoch ? position.manifest : undefined;
    if (head === undefined || (at && entryNamed(at.name).segment === entryNamed(head.manifest).segment)) return;
    const { link } = head;
    const skipsBase = at && link && isAtOrAfter(at.name, link.from);
    const after = skipsBase ? (await readManifest(this.#options.repository, entryNamed(link.base))).self : at;
    const points = await this.#completePoints(head.manifest);
    await this.#applyNewest(points.length > 0 ? points : [entryNamed(head.manifest)], after, epoch);
  }

  /** Applies the final point of a switchover, unless that or a later one of the fenced primary is applied. */
  async reach(manifest: string, epoch: number): Promise<void> {
    await this.#continue(undefined, manifest);
    const { position, applying } = this.#site.record;
    if (applying === undefined && position !== undefined && isAtOrAfter(position.manifest.name, manifest)) return;
    await this.#apply(entryNamed(manifest), undefined, epoch);
  }

  /** Finishes an interrupted point, and goes on in its segment. Damage is no error if `next` is in another chain. */
  async #continue(epoch: number | undefined, next: string | undefined): Promise<void> {
    try {
      const { applying } = this.#site.record;
      if (applying !== undefined) await this.#apply(entryNamed(applying.manifest), applying.after, applying.epoch);
      const { position } = this.#site.record;
      if (position === undefined || position.epoch !== epoch) return;
      const points = await this.#completePoints(position.manifest.name);
      const later = points.filter(({ name }) => name !== position.manifest.name);
      await this.#applyNewest(later, position.manifest, epoch);
    } catch (thrown) {
      const { applying, position } = this.#site.record;
      const { chain } = entryNamed(applying?.manifest ?? position?.manifest.name ?? "");
      if (!isUnreadable(thrown) || next === undefined || entryNamed(next).chain === chain) throw thrown;
      // Commands of the abandoned point may still be in flight.
      this.#site.mode = undefined;
      await this.#site.checkMirror();
    }
  }

  /** For a first primary that has not noticed the standby yet. It lists many points. */
  async #search(): Promise<ArchiveHead | undefined> {
    const { repository, env } = this.#options;
    const { record } = this.#site;
    const isDue = record.position === undefined || env.clock.monotonicMs() >= this.#nextSearchMs;
    if (currentEpoch(record).epoch > 1 || !isDue) return undefined;
    const { entry } = await newestPoint(repository, record.clusterId, record.groupId);
    this.#nextSearchMs = env.clock.monotonicMs() + MAX_POINT_GAP_MS;
    return { manifest: entry.name };
  }

  async #completePoints(from: string): Promise<ManifestEntry[]> {
    const entries = await listSegmentFrom(this.#options.repository.store, entryNamed(from));
    return entries.filter(({ isComplete }) => isComplete);
  }

  /** Applies the last of a segment's points. If an object is damaged or missing, it bisects for the last whole one. */
  async #applyNewest(points: readonly ManifestEntry[], from: ObjectRef | undefined, epoch: number): Promise<void> {
    let [left, target, after] = [points, points.at(-1), from];
    let failure: RheaError | undefined;
    for (; target !== undefined; target = left[left.length >> 1]) {
      const { applying } = this.#site.record;
      try {
        await this.#apply(target, after, epoch);
        [left, after] = [left.slice(left.indexOf(target) + 1), this.#site.record.position?.manifest];
      } catch (thrown) {
        failure = RheaError.from(thrown);
        if (failure.code !== "CORRUPTION" || this.#site.record.applying !== applying) throw thrown;
        left = left.slice(0, left.indexOf(target));
      }
    }
    if (failure !== undefined) throw failure;
  }

  async #apply(target: ManifestEntry, after: ObjectRef | undefined, epoch: number): Promise<void> {
    const { repository, scratch, env } = this.#options;
    const site = this.#site;
    const beganMs = env.clock.monotonicMs();
    const { manifest, point, copied } = await readDelta(repository, target, after);
    const { featureLevel, config } = await site.client.admin.clusterInfo(site.call);
    requireLevelOf(manifest, featureLevel);
    this.hasOtherUsers = manifest.metadata !== undefined && usersOf(manifest.metadata.config) !== usersOf(config);
    if (copied.length > 0 || point.ranges.some(({ blocks }) => blocks.length > 0)) {
      const rows = await materializeRows(repository, point, ALL_KEYS, ARCHIVED_KINDS, { scratch });
      try {
        if (site.record.position === undefined && site.record.applying === undefined) await this.#split(point.ranges);
        await site.update({ applying: { manifest: target.name, after, epoch } });
        // The point is at least this old, so no key expires earlier than on the primary.
        const nowMs = (key: string): number => regionTimeAt(point.ranges, key) + env.clock.monotonicMs() - beganMs;
        for (const kind of ARCHIVED_KINDS) {
          if (kind === ROW_KINDS.versions.prefix && featureLevel < VERSION_ROWS_LEVEL) continue;
          const replaced = unionOf([...rows.layer.deletedRanges, ...copied.map((range) => engineRange(kind, range))]);
          const mirror = (part: KeyRange): Promise<void> => {
            const range = engineRange(kind, part);
            const own = {
              rows: rows.layer.read(range),
              replaced: replaced.flatMap((each) => intersectionOf(each, range) ?? []),
            };
            return mirrorRows(site, { ...own, kind, revision: point.highestRevision, nowMs });
          };
          const isCopy = kind === NAMESPACE.values && copied.length > 0;
          const parts = isCopy ? await partsFor(site.client.admin, point.ranges, site.call) : [ALL_KEYS];
          await sideBySide(parts, parts.length, mirror);
        }
      } finally {
        await rows.close();
      }
    }
    const floor = point.ranges.reduce(
      (max, each) => Math.max(max, each.sequenceFloor),
      site.record.position?.sequenceFloor ?? 0,
    );
    const { metadata } = manifest;
    const withdrawn = metadata ? withdrawnAccess(metadata.config, config) : site.record.position?.withdrawn;
    await site.update({ applying: undefined, position: { ...positionAt(manifest, epoch, floor), withdrawn } });
    this.#nextSearchMs = env.clock.monotonicMs() + MAX_POINT_GAP_MS;
  }

  async #split(ranges: readonly KeyRange[]): Promise<void> {
    const { scheduler, logger } = this.#options.env;
    const dependencies = {
      client: this.#site.client,
      sleep: (ms: number) => sleep(scheduler, ms),
      startPhase: () => () => undefined,
    };
    for (const warning of await preSplit(dependencies, ranges)) logger.log("warn", warning);
  }
}
