/**
 * One replica consistency check, run by the region's leader. A log entry pins the state on every replica, the leader collects their digests, and a
 * second entry quarantines replicas that differ from a quorum.
 */
import { RheaError, sleep, type RpcChannel } from "@rhea/common";
import {
  CommandKind,
  DigestStatus,
  VerifyMethods,
  type CommandInit,
  type DigestRequest,
  type DigestResponse,
} from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import type { PeerDescriptor } from "../format/descriptor.js";
import { digestFromProto, type RegionDigest } from "../region/verify/digest.js";
import type { PinnedPosition } from "../region/verify/pinned-states.js";
import {
  isDivergent,
  classify,
  type Answer,
  type ClassifiedReplica,
  type Classification,
} from "../region/verify/classify.js";

/** A replica that reports no progress for this long is skipped. */
const TIMEOUT_MS = 5_000;
const ASK_TIMEOUT_MS = 2_000;
/** Between two requests; each pause is twice as long as the one before. */
const FIRST_PAUSE_MS = 5;
const LAST_PAUSE_MS = 500;
const MAX_COMPARISON_ID = 2 ** 31;

export interface ComparingStore {
  readonly env: StoreEnvironment;
  readonly clusterId: number;
  readonly storeId: number;
  resolveStore(storeId: number): string | undefined;
  /** Replicates a command through this store's peer, which must lead. */
  execute(regionId: number, command: CommandInit): Promise<unknown>;
  placeOf(regionId: number, comparisonId: number): PinnedPosition | undefined;
  /** This store's own response. */
  digest(request: DigestRequest): DigestResponse;
}

/** What a comparison found and did. */
export interface Comparison {
  readonly regionId: number;
  /** `replaced`: the divergent replicas are quarantined. See {@link Classification} for the others. */
  readonly verdict: "equal" | "replaced" | "disputed";
  readonly place: PinnedPosition;
  /** The row count of a correct replica. */
  readonly rows: number;
  readonly bytes: number;
  readonly replicas: readonly ClassifiedReplica[];
}

type Round = Classification & Pick<Comparison, "place" | "rows" | "bytes">;

/** Compares a region that is led here. Rejects with NOT_LEADER and what else ends a command; then nothing was found. */
export async function compareRegion(store: ComparingStore, regionId: number): Promise<Comparison> {
  const first = await compareOnce(store, regionId);
  if (first.verdict !== "odd") return { ...first, regionId, verdict: first.verdict };
  // A transient read error is not divergence, so a replica must differ twice.
  const second = await compareOnce(store, regionId);
  if (second.verdict !== "odd") return { ...second, regionId, verdict: second.verdict };
  const accused = new Set(first.replicas.filter(isDivergent).map(({ peerId }) => peerId));
  const odd = second.replicas.filter((replica) => isDivergent(replica) && accused.has(replica.peerId));
  if (odd.length === 0) return { ...second, regionId, verdict: "disputed" };
  const agreeingPeerIds = second.replicas.filter(({ state }) => state === "equal").map(({ peerId }) => peerId);
  const quarantine = { agreeingPeerIds, odd: odd.map(({ peerId, message: reason }) => ({ peerId, reason })) };
  try {
    await store.execute(regionId, { kind: CommandKind.CMD_QUARANTINE, quarantine });
  } catch (error) {
    // The peer here is divergent itself, and has ended with this command.
    if (RheaError.from(error).code !== "CORRUPTION") throw error;
  }
  return { ...second, regionId, verdict: "replaced" };
}

async function compareOnce(store: ComparingStore, regionId: number): Promise<Round> {
  const comparisonId = 1 + store.env.rng.int(MAX_COMPARISON_ID);
  await store.execute(regionId, { kind: CommandKind.CMD_VERIFY, verify: { comparisonId } });
  const place = store.placeOf(regionId, comparisonId);
  if (place === undefined) {
    const why = "another comparison came in between, or the peer ends";
    throw new RheaError("UNAVAILABLE", `region ${regionId}: its state was not fixed here: ${why}: retry`);
  }
  const answers = await Promise.all(
    place.descriptor.peers.map(async (peer): Promise<Answer> => ({
      peerId: peer.peerId,
      storeId: peer.storeId,
      digest: await gather(store, peer, {
        clusterId: store.clusterId,
        regionId,
        peerId: peer.peerId,
        comparisonId,
        index: place.index,
      }),
    })),
  );
  const classification = classify(place.confState, answers);
  const right = classification.replicas.findIndex(({ state }) => state === "equal");
  const digest = answers[right]?.digest;
  const { rows, bytes } = typeof digest === "object" ? digest : { rows: 0, bytes: 0 };
  return { ...classification, place, rows, bytes };
}

/** Asks one replica until it has its digest, will never have one, or stands still. */
async function gather(
  store: ComparingStore,
  { storeId }: PeerDescriptor,
  request: DigestRequest,
): Promise<RegionDigest | string> {
  const { clock, scheduler } = store.env;
  const other = asker(store, storeId, request);
  let applied = 0;
  let movedMs = clock.monotonicMs();
  try {
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, LAST_PAUSE_MS)) {
      let why: string;
      try {
        const answer = await other.ask();
        if (answer.status === DigestStatus.DIGEST_DONE && answer.digest) return digestFromProto(answer.digest);
        if (answer.status === DigestStatus.DIGEST_MISSING) return answer.message;
        const isMoving = answer.status === DigestStatus.DIGEST_READING || answer.applied > applied;
        if (isMoving) movedMs = clock.monotonicMs();
        applied = answer.applied;
        why = `it is at index ${applied}, ${request.index} is needed`;
      } catch (error) {
        why = RheaError.from(error).message;
      }
      if (clock.monotonicMs() - movedMs >= TIMEOUT_MS) return why;
      await sleep(scheduler, pauseMs);
    }
  } finally {
    other.close();
  }
}

/** The way to ask a store: itself directly, others over a channel of their own. */
function asker(
  store: ComparingStore,
  storeId: number,
  request: DigestRequest,
): { ask(): Promise<DigestResponse>; close(): void } {
  if (storeId === store.storeId) return { ask: async () => store.digest(request), close: () => undefined };
  let channel: RpcChannel | undefined;
  return {
    ask: async () => {
      if (channel === undefined) {
        const address = store.resolveStore(storeId);
        if (address === undefined) throw new RheaError("UNAVAILABLE", `the address of store ${storeId} is unknown`);
        channel = store.env.net.connect(address);
      }
      return channel.unary(VerifyMethods.Digest, request, { timeoutMs: ASK_TIMEOUT_MS });
    },
    close: () => channel?.close(),
  };
}
