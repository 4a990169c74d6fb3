/**
 * Carries out the steps that PD sends for regions led here. PD repeats a step until the region's report shows it done.
 *
 * A step may therefore arrive after it has taken effect. Every step but a leader transfer changes the region's epoch,
 * and runs only at the epoch for which PD planned it, so a late repeat is rejected.
 */
import { RheaError, fromLatin1, type Logger, errorToWire } from "@rhea/common";
import { StepKind, childrenFor, type OperationStep, type SplitChild, type StepResultInit } from "@rhea/proto";
import type { RegionHandle } from "../base/api.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import { descriptorFromProto } from "../format/descriptor.js";
import { epochError, mergingError, notLeaderError } from "../region/epoch-errors.js";
import { totalOf } from "../overlay/key-sample.js";
import { chooseSplitKeys } from "../region/size/split-keys.js";

/** Runs PD's steps, ignoring a repeat of one that is still in progress. */
export class StepExecutor {
  readonly #engine: StoreEngineCore;
  readonly #logger: Logger;
  readonly #onResult: (result: StepResultInit) => void;
  readonly #running = new Set<string>();

  constructor(engine: StoreEngineCore, logger: Logger, onResult: (result: StepResultInit) => void) {
    this.#engine = engine;
    this.#logger = logger;
    this.#onResult = onResult;
  }

  /** Starts a step unless it is in progress; its result goes to `onResult`. */
  start(step: OperationStep): void {
    const key = `${step.operationId}:${step.stepIndex}:${step.kind}`;
    if (this.#running.has(key)) return;
    this.#running.add(key);
    const report = (error: RheaError | undefined): void => {
      this.#running.delete(key);
      const { operationId, regionId, stepIndex } = step;
      this.#onResult({ operationId, regionId, stepIndex, error: error === undefined ? null : errorToWire(error) });
    };
    this.#run(step).then(
      () => report(undefined),
      (thrown: unknown) => {
        const error = RheaError.from(thrown);
        this.#logger.log("info", "a step from PD failed", {
          regionId: step.regionId,
          kind: step.kind,
          error: error.message,
        });
        report(error);
      },
    );
  }

  async #run(step: OperationStep): Promise<void> {
    const region = this.#engine.region(step.regionId);
    const internal = this.#engine.internal(step.regionId);
    if (region === undefined || internal === undefined) {
      throw new RheaError("REGION_NOT_FOUND", `region ${step.regionId} is not on store ${this.#engine.storeId}`);
    }
    if (!region.isLeader) throw notLeaderError(internal);
    if (internal.mergeState !== undefined && step.kind !== StepKind.MERGE && step.kind !== StepKind.TRANSFER_LEADER)
      throw mergingError(step.regionId, internal.mergeState);
    const { epoch } = region.descriptor;
    const isSameEpoch = step.epoch?.confVer === epoch.confVer && step.epoch.version === epoch.version;
    if (!isSameEpoch && step.kind !== StepKind.TRANSFER_LEADER) {
      throw epochError(internal, step.epoch ?? { confVer: 0, version: 0 }, []);
    }
    await this.#execute(step, region);
  }

  async #execute(step: OperationStep, region: RegionHandle): Promise<void> {
    switch (step.kind) {
      case StepKind.ADD_LEARNER:
        return region.addPeer({ ...requirePeer(step), role: "learner" });
      case StepKind.PROMOTE:
        return region.addPeer({ ...requirePeer(step), role: "voter" });
      case StepKind.REMOVE_PEER:
        return region.removePeer(requirePeer(step).peerId);
      case StepKind.TRANSFER_LEADER:
        return region.transferLeadershipTo(requirePeer(step).peerId);
      case StepKind.SPLIT: {
        const [first, ...further] = await this.#childrenOf(step);
        if (first === undefined) {
          const why = `region ${step.regionId}: it has fewer than two keys and cannot be split`;
          throw new RheaError("OPERATION_REFUSED", why, { details: { regionId: step.regionId } });
        }
        // Pass PD's epoch: the membership may have changed during the search for split keys, and the peer IDs match the
        // old one.
        return region.split(first.splitKey, first.childRegionId, first.childPeerIds, step.epoch ?? undefined, further);
      }
      case StepKind.MERGE:
        if (step.source === null)
          throw new RheaError("INVALID_ARGUMENT", `the merge of region ${step.regionId} names no source`);
        return region.merge(descriptorFromProto(step.source), step.epoch ?? undefined);
      default:
        throw new RheaError("VERSION_UNSUPPORTED", `step kind ${step.kind} is not known to this store`);
    }
  }

  /**
   * A split's children with their keys. Where the store chooses those, it makes no more children than the rows call for
   * now.
   */
  async #childrenOf(step: OperationStep): Promise<SplitChild[]> {
    const children: SplitChild[] = [step, ...step.furtherChildren];
    const region = this.#engine.internal(step.regionId);
    if (step.splitKey.length > 0 || region === undefined) return children;
    const { sizeChecker } = this.#engine;
    const rows = await sizeChecker.splitCandidates(region);
    const count = Math.min(children.length, childrenFor(totalOf(rows), sizeChecker.limit));
    const keys = chooseSplitKeys(rows, count, sizeChecker.limit);
    return children.slice(0, keys.length).map(({ childRegionId, childPeerIds }, i) => ({
      splitKey: fromLatin1(keys[i] ?? ""),
      childRegionId,
      childPeerIds,
    }));
  }
}

function requirePeer(step: OperationStep): { peerId: number; storeId: number } {
  if (step.peer === null)
    throw new RheaError("INVALID_ARGUMENT", `step kind ${step.kind} of region ${step.regionId} names no peer`);
  return { peerId: step.peer.peerId, storeId: step.peer.storeId };
}
