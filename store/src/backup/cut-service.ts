/**
 * The RPCs with which a backup agent takes a consistent cut (a cluster-wide consistent snapshot). `Hold` pauses
 * proposals, `Release` pins an engine snapshot and resumes them, and `Read` returns its rows.
 */
import { createHash } from "node:crypto";
import { RheaError, type RpcServer } from "@rhea/common";
import { BackupMethods, CUT_IDLE_SECONDS, MAX_CUT_HOLD_MS } from "@rhea/proto";
import type { HoldCutRequest, ReadCutRequest, ReadCutResponseInit, ReleaseCutResponseInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { requireCluster } from "../base/protocol.js";
import type { RestoreGate } from "../base/restore-gate.js";
import type { Region, RegionContext } from "../region/region.js";
import { pinRegion, reportLeader, reportReplicas } from "./cut-report.js";
import { PinnedCut } from "./pinned-cut.js";
import { rangesToRead } from "./read-blocks.js";
import { WritePause } from "./write-pause.js";

const MAX_OPEN_CUTS = 16;

interface OpenCut {
  readonly hold: WritePause;
  /** Set by the release. */
  pinned?: PinnedCut;
  idleSeconds: number;
}

export class CutService {
  readonly #options: StoreEngineOptions;
  readonly #context: RegionContext;
  readonly #regions: ReadonlyMap<number, Region>;
  readonly #gate: RestoreGate;
  /** Least recently used first. */
  readonly #cuts = new Map<string, OpenCut>();

  constructor(
    options: StoreEngineOptions,
    context: RegionContext,
    regions: ReadonlyMap<number, Region>,
    gate: RestoreGate,
  ) {
    this.#gate = gate;
    this.#options = options;
    this.#context = context;
    this.#regions = regions;
  }

  addService(server: RpcServer): void {
    server.unary(BackupMethods.Probe, async (request) => {
      this.#requireOwn(request);
      this.#context.trackingBudget.renew();
      this.#touch(request.cutId);
      return {};
    });
    server.unary(BackupMethods.Hold, async (request) => {
      this.#requireOwn(request);
      await this.#hold(request);
      return {};
    });
    server.unary(BackupMethods.Release, async (request) => {
      this.#requireOwn(request);
      const wallMs = Math.floor(this.#context.env.clock.wallMs());
      return {
        ...this.#release(request.cutId),
        wallMs,
        restoring: this.#gate.isClosed,
        skipped: this.#gate.skipped ?? null,
      };
    });
    server.unary(BackupMethods.Read, (request) => this.#read(request));
    server.unary(BackupMethods.Close, async ({ cutId }) => {
      await this.#drop(cutId);
      return {};
    });
  }

  /** Call it once a second. */
  tick(): void {
    this.#context.trackingBudget.tick();
    for (const [cutId, cut] of this.#cuts) if (++cut.idleSeconds > CUT_IDLE_SECONDS) void this.#drop(cutId);
  }

  async close(): Promise<void> {
    for (const cutId of this.#cuts.keys()) await this.#drop(cutId);
  }

  #requireOwn({ clusterId, storeId }: Pick<HoldCutRequest, "clusterId" | "storeId">): void {
    requireCluster(clusterId, this.#options);
    if (storeId === this.#options.storeId) return;
    throw new RheaError(
      "NOT_FOUND",
      `store ${storeId} was expected at this address, but this is store ${this.#options.storeId}`,
    );
  }

  async #hold({ cutId, holdMs }: HoldCutRequest): Promise<void> {
    if (holdMs > MAX_CUT_HOLD_MS)
      throw new RheaError("INVALID_ARGUMENT", `a hold of ${holdMs} ms exceeds the limit of ${MAX_CUT_HOLD_MS} ms`);
    if (this.#cuts.has(cutId)) throw new RheaError("ALREADY_EXISTS", "the cut's id is in use; choose a random one");
    const [oldest] = this.#cuts.keys();
    if (oldest !== undefined && this.#cuts.size >= MAX_OPEN_CUTS) void this.#drop(oldest);
    const hold = new WritePause(this.#context, holdMs);
    this.#cuts.set(cutId, { hold, idleSeconds: 0 });
    await hold.drain(this.#regions);
  }

  /**
   * Runs in one event-loop iteration, so that the report describes the snapshot. A store that missed the hold still
   * reports its terms.
   */
  #release(cutId: string): ReleaseCutResponseInit {
    const { env, overlay, host, storeId } = this.#context;
    // Manifests record the boot, and must not reveal the nonce by which other stores recognize this one.
    // The value must change with each restart and only then: the agent continues a chain only if two cuts share a boot.
    const boot = `${storeId}-${createHash("sha256").update(this.#options.bootNonce).digest().toString("hex", 0, 16)}`;
    const replicas = reportReplicas(this.#regions.values(), host);
    const cut = this.#touch(cutId);
    if (cut === undefined || cut.pinned !== undefined) return { boot, replicas };
    const { hold } = cut;
    hold.end();
    const led = [...this.#regions.values()].filter(({ isLeader, hasLeft }) => isLeader && !hasLeft);
    const pinned = new Map(led.map((region) => [region.regionId, pinRegion(region)]));
    const snapshot = overlay.pin([...pinned.values()].flatMap(rangesToRead));
    cut.pinned = new PinnedCut(env, { ...snapshot, prefetch: overlay.prefetch.bind(overlay) }, pinned);
    return {
      boot,
      replicas,
      leaders: led.map((region) => reportLeader(region, hold)),
      needsLongerHold: hold.wasTooShort,
    };
  }

  async #read(request: ReadCutRequest): Promise<ReadCutResponseInit> {
    const pinned = this.#touch(request.cutId)?.pinned;
    if (pinned === undefined) {
      const why = `it restarted, or the cut was not read for ${CUT_IDLE_SECONDS} s`;
      throw new RheaError("NOT_FOUND", `store ${this.#options.storeId} no longer has the cut: ${why}; take a new one`);
    }
    try {
      return await pinned.read(request);
    } catch (cause) {
      const error = RheaError.from(cause);
      // The next cut then reads from a healthy replica.
      if (error.code === "CORRUPTION") this.#regions.get(request.regionId)?.reportFault(error);
      throw error;
    }
  }

  #touch(cutId: string): OpenCut | undefined {
    const cut = this.#cuts.get(cutId);
    if (cut === undefined) return undefined;
    cut.idleSeconds = 0;
    this.#cuts.delete(cutId);
    this.#cuts.set(cutId, cut);
    return cut;
  }

  async #drop(cutId: string): Promise<void> {
    const cut = this.#cuts.get(cutId);
    this.#cuts.delete(cutId);
    cut?.hold.end();
    await cut?.pinned?.close().catch((error: unknown) => {
      this.#context.env.logger.log("warn", "could not close a backup's snapshot", { error: String(error) });
    });
  }
}
