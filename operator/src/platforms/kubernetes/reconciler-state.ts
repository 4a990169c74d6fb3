import type { Admin } from "@rhea/client";
import type { AgentReport } from "../../backup/index.js";
import type { CertificatePlan, SecretContent } from "../../certificates/index.js";
import type { PdView } from "../../plan/index.js";

/** A run of a container as it was first seen. */
export interface ContainerRun {
  /** Changes with each start. */
  readonly id: string;
  readonly sinceMs: number;
  readonly failingSinceMs: number | undefined;
}

/** A guest as its host last found it at PD. */
export interface GuestRegistration {
  /** The CAs that PD trusts for it; absent: it is not admitted. */
  readonly authorities?: string;
  /** Follows the host's name in a sentence. */
  readonly refusal?: string;
}

/** What is remembered of a cluster between two passes. All of it may be lost at any time: it only spares work. Times are on the monotonic clock. */
export class ReconcilerState {
  /** uid of the RheaCluster: nothing of an earlier one of the same name is known of this one. */
  readonly uid: string;
  pd: { readonly identity: string; readonly calls: Admin } | undefined;
  /** Those of the look before. */
  podNames: readonly string[] = [];
  /** A pod has gone since PD's last answer was asked for. */
  hasPodGone = false;
  /** PD's last answer and when it was asked. */
  view: { readonly value: PdView; readonly atMs: number } | undefined;
  /** What kept PD from answering when it was asked last; absent while it answers. `seenMs` is when the same was met last. */
  pdError: { readonly text: string; readonly seenMs: number } | undefined;
  /** Times in a row that PD did not answer. */
  pdFailures = 0;
  /** PD was told to do something since: its last answer is from before. */
  isViewOutdated = false;
  /** The runs of containers, by uid of their pod. */
  readonly runs = new Map<string, ContainerRun>();
  /** When each node was first seen to be gone, by name. */
  readonly goneNodes = new Map<string, number>();
  /** The creation time of a new PD member's discarded claim, until the next claim is created. That may be for a member of another name. */
  discardedPdClaimCreated: string | undefined;
  /** Actions of the last pass by description: an event is recorded for what is new. */
  lastActions = new Set<string>();
  /** What failed when it was tried last, by description. */
  failures = new Map<string, string>();
  /** Since when each thing has been held back, and whether an event was recorded of it. */
  held = new Map<string, { readonly sinceMs: number; readonly isRecorded: boolean }>();
  /** PD's repairs of broken replicas that an event was recorded of, by operation. */
  repairs = new Set<number>();
  /** A plan and what it was made from: it holds until that changes or its time comes. */
  certificates: { readonly basis: string; readonly plan: CertificatePlan } | undefined;
  /** The user's own authority as it was read last. */
  givenCa: { readonly name: string; readonly content: SecretContent | undefined; readonly atMs: number } | undefined;
  /** The guests of its PD, by cluster id; absent until PD has been asked. */
  guests: ReadonlyMap<number, GuestRegistration> | undefined;
  /** The backup agent's last answer, and the one that the status shows. */
  agent:
    | {
        readonly podUid: string | undefined;
        readonly report: AgentReport | undefined;
        readonly atMs: number;
        readonly shown: AgentReport | undefined;
        readonly shownAtMs: number;
      }
    | undefined;
  /** Statuses as they were written last, by kind and name. */
  readonly statuses = new Map<string, { readonly text: string; readonly atMs: number }>();

  constructor(uid: string) {
    this.uid = uid;
  }

  /** Closes the connection to PD; the next call makes a new one. */
  dropPd(): void {
    this.pd?.calls.close();
    this.pd = undefined;
  }
}
