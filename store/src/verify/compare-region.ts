/**
 * One replica consistency check, run by the region's leader. A log entry pins the state on every replica, the leader
 * collects their digests, and a second entry quarantines replicas that differ from a quorum.
 */
import { RheaError, sleep, backoffMs } from "@rhea/common";
import {
  CommandKind,
  DigestStatus,
  VerifyMethods,
  type CommandInit,
  type DigestRequest,
  type DigestResponse,
} from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { StoreCalls } from "../base/store-calls.js";
import type { PeerDescriptor } from "../format/descriptor.js";
import { digestFromProto, type RegionDigest } from "../region/verify/digest.js";
import type { PinnedPosition } from "../region/verify/pinned-states.js";
import {
  isDivergent,
  classify,
  type ReplicaDigest,
  type ClassifiedReplica,
  type Classification,
} from "../region/verify/classify.js";

/** A replica that reports no progress for this long is skipped. */
const TIMEOUT_MS = 5_000;
const REQUEST_TIMEOUT_MS = 2_000;
/** Between two digest requests. */
const BACKOFF = { firstMs: 5, maxMs: 500 };
const MAX_COMPARISON_ID = 2 ** 31;

export interface ComparingStore {
  readonly env: StoreEnvironment;
  readonly clusterId: number;
  readonly storeId: number;
  resolveStore(storeId: number): string | undefined;
  /** Replicates a command through this store's peer, which must lead. */
  execute(regionId: number, command: CommandInit): Promise<unknown>;
  positionOf(regionId: number, comparisonId: number): PinnedPosition | undefined;
  /** This store's own response. */
  digest(request: DigestRequest): DigestResponse;
}

/** What a comparison found and did. */
export interface Comparison {
  readonly regionId: number;
  /**
   * `replaced`: the divergent replicas are quarantined. See {@link Classification} for the others. These names are sent
   * to clients as they are.
   */
  readonly verdict: "equal" | "replaced" | "disputed";
  readonly position: PinnedPosition;
  /** The row count of a correct replica. */
  readonly rows: number;
  readonly bytes: number;
  readonly replicas: readonly ClassifiedReplica[];
}

type Round = Classification & Pick<Comparison, "position" | "rows" | "bytes">;

/** Compares a region that is led here. Rejects with NOT_LEADER and what else ends a command; then nothing was found. */
export async function compareRegion(
  store: ComparingStore,
  regionId: number,
  isUnthrottled = false,
): Promise<Comparison> {
  const first = await compareOnce(store, regionId, isUnthrottled);
  if (first.verdict !== "odd") return { ...first, regionId, verdict: first.verdict };
  // A transient read error is not divergence, so a replica must differ twice.
  const second = await compareOnce(store, regionId, isUnthrottled);
  if (second.verdict !== "odd") return { ...second, regionId, verdict: second.verdict };
  const divergentBefore = new Set(first.replicas.filter(isDivergent).map(({ peerId }) => peerId));
  const divergent = second.replicas.filter((replica) => isDivergent(replica) && divergentBefore.has(replica.peerId));
  if (divergent.length === 0) return { ...second, regionId, verdict: "disputed" };
  const agreeingPeerIds = second.replicas.filter(({ state }) => state === "equal").map(({ peerId }) => peerId);
  const quarantine = { agreeingPeerIds, odd: divergent.map(({ peerId, message: reason }) => ({ peerId, reason })) };
  try {
    await store.execute(regionId, { kind: CommandKind.CMD_QUARANTINE, quarantine });
  } catch (error) {
    // The peer here is divergent itself, and has ended with this command.
    if (RheaError.from(error).code !== "CORRUPTION") throw error;
  }
  return { ...second, regionId, verdict: "replaced" };
}

async function compareOnce(store: ComparingStore, regionId: number, isUnthrottled: boolean): Promise<Round> {
  const comparisonId = 1 + store.env.rng.int(MAX_COMPARISON_ID);
  await store.execute(regionId, { kind: CommandKind.CMD_VERIFY, verify: { comparisonId } });
  const position = store.positionOf(regionId, comparisonId);
  if (position === undefined) {
    const why = "another comparison came in between, or the peer ends";
    throw new RheaError("UNAVAILABLE", `region ${regionId}: its state was not fixed here: ${why}: retry`);
  }
  const responses = await Promise.all(
    position.descriptor.peers.map(async (peer): Promise<ReplicaDigest> => ({
      peerId: peer.peerId,
      storeId: peer.storeId,
      digest: await gather(store, peer, {
        clusterId: store.clusterId,
        regionId,
        peerId: peer.peerId,
        comparisonId,
        index: position.index,
        isUnthrottled,
      }),
    })),
  );
  const classification = classify(position.confState, responses);
  const right = classification.replicas.findIndex(({ state }) => state === "equal");
  const digest = responses[right]?.digest;
  const { rows, bytes } = typeof digest === "object" ? digest : { rows: 0, bytes: 0 };
  return { ...classification, position, rows, bytes };
}

/** Asks one replica until it has its digest, will never have one, or stops making progress. */
async function gather(
  store: ComparingStore,
  { storeId }: PeerDescriptor,
  request: DigestRequest,
): Promise<RegionDigest | string> {
  const { clock, scheduler } = store.env;
  const calls = new StoreCalls(store);
  const fetchDigest = async () =>
    storeId === store.storeId
      ? store.digest(request)
      : calls.channelTo(storeId).unary(VerifyMethods.Digest, request, { timeoutMs: REQUEST_TIMEOUT_MS });
  let applied = 0;
  let movedMs = clock.monotonicMs();
  try {
    for (let retries = 0; ; retries++) {
      let why: string;
      try {
        const response = await fetchDigest();
        if (response.status === DigestStatus.DIGEST_DONE && response.digest) return digestFromProto(response.digest);
        if (response.status === DigestStatus.DIGEST_MISSING) return response.message;
        const isMoving = response.status === DigestStatus.DIGEST_READING || response.applied > applied;
        if (isMoving) movedMs = clock.monotonicMs();
        applied = response.applied;
        why = `it is at index ${applied}, ${request.index} is needed`;
      } catch (error) {
        why = RheaError.from(error).message;
      }
      if (clock.monotonicMs() - movedMs >= TIMEOUT_MS) return why;
      await sleep(scheduler, backoffMs(BACKOFF, retries));
    }
  } finally {
    calls.close();
  }
}
