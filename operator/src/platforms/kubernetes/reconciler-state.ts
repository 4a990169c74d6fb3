/** What the reconciler remembers about a cluster between reconciles. */
import type { Admin } from "@rhea/client";
import type { UserUsage } from "@rhea/proto";
import type { AgentReport, LastPoint } from "../../backup/index.js";
import type { CertificatePlan, IssuedCertificate, SecretContent } from "../../certificates/index.js";
import type { CertificateRequest } from "../../kube/index.js";
import type { Blocked, Expansion, GatewayScaleState, MemberRecord, PdView } from "../../plan/index.js";
import type { Admission } from "./users/admit.js";

/** One instance of a container, tracked to detect crash loops. */
export interface ContainerRun {
  /** Changes with each start. */
  readonly id: string;
  readonly sinceMs: number;
  readonly failingSinceMs: number | undefined;
}

/** A gateway's metrics at one moment. All but `watches` count from its start. */
export interface GatewayReading {
  readonly atMs: number;
  readonly busySeconds: number | undefined;
  readonly watches: number;
  readonly requests: number;
  readonly failedRequests: number;
}

/** PD's registration of a guest: another cluster that uses this host cluster's PD. */
export interface GuestRegistration {
  /** The CAs that PD trusts for it; absent: it is not admitted. */
  readonly authorities?: string;
  /** Why PD rejected it, as a phrase that follows the host's name. */
  readonly refusal?: string;
}

/** The attempts to get one certificate from `tls.issuerRef`. */
export interface IssuerRequest {
  /** What is requested. */
  readonly key: string;
  /** When the first attempt began. */
  readonly sinceMs: number;
  failures: number;
  /** The latest CertificateRequest. A failed one stays until the next attempt, for the user to inspect. */
  objectName?: string;
  /** Why there is no certificate yet. */
  problem?: string;
  /** `atMs`: when it is to be sent, or was. */
  state:
    | { readonly kind: "unsent"; readonly atMs: number }
    | {
        readonly kind: "pending";
        readonly atMs: number;
        readonly sent: CertificateRequest;
        readonly keyPem: string;
        readonly validMs: number;
      }
    | { readonly kind: "issued"; readonly certificate: IssuedCertificate };
}

/**
 * One cluster's in-memory state between reconciles. It is lost whenever the operator restarts or stops leading, so
 * safety must not depend on it: a loss only repeats work and events, and restarts waits. Times are monotonic.
 */
export class ReconcilerState {
  /** The RheaCluster's uid. A recreated cluster gets new state. */
  readonly uid: string;
  pd: { readonly identity: string; readonly admin: Admin } | undefined;
  /** The pods that the previous reconcile saw. */
  podNames: readonly string[] = [];
  /** A pod has disappeared since PD was last polled. */
  hasPodGone = false;
  /** The last successful poll of PD, and when it started. */
  view: { readonly value: PdView; readonly atMs: number } | undefined;
  /** The error of the last poll, and when it last occurred. Absent after a success. */
  pdError: { readonly text: string; readonly seenMs: number } | undefined;
  /** Consecutive failed polls. */
  pdFailures = 0;
  /** The operator has sent PD a change since the last poll. */
  isViewOutdated = false;
  /** The runs of containers, by uid of their pod. */
  readonly runs = new Map<string, ContainerRun>();
  /** When each node was first seen to be gone, by name. */
  readonly goneNodes = new Map<string, number>();
  /**
   * The creation time of a new PD member's discarded claim, until the next claim is created. That may be for a member
   * of another name.
   */
  discardedPdClaimCreated: string | undefined;
  /** The previous reconcile's actions by description, to deduplicate events. */
  lastActions = new Set<string>();
  /** The errors of the previous reconcile's failed actions, by description. */
  failures = new Map<string, string>();
  /** The members whose start the API server has refused, by name. */
  readonly refusals = new Map<string, NonNullable<MemberRecord["refusal"]>>();
  /** The stores whose volume's last expansion the API server has refused, by name. */
  readonly refusedExpansions = new Map<string, Expansion>();
  /** When a pod was last deleted, or still terminating, to free quota. */
  preemptedMs = -Infinity;
  /** When each blocked entry first appeared, and whether it has had its event. */
  blockedSince = new Map<string, { readonly sinceMs: number; readonly isRecorded: boolean }>();
  /** Ids of the PD repair operations that have had their event. */
  repairs = new Set<number>();
  /** The notes of the StoreSlow events that still hold. */
  slowStores: readonly string[] = [];
  /** The cached certificate plan, valid until its input changes or its next deadline. */
  certificates: { readonly cacheKey: string; readonly plan: CertificatePlan } | undefined;
  /** The user-provided CA, as last read. */
  userCa: { readonly name: string; readonly content: SecretContent | undefined; readonly atMs: number } | undefined;
  /** The certificates that the issuer is asked for, by the name of their Secret. */
  readonly issuerRequests = new Map<string, IssuerRequest>();
  /**
   * Whether there may be CertificateRequests that are no longer needed. Undefined: an earlier operator's are unknown.
   */
  hasStaleRequests: boolean | undefined;
  /** The longest validity to request with the `tls` settings in `key`, after the issuer has refused a longer one. */
  issuerLimit: { readonly key: string; readonly validMs: number; readonly untilMs: number } | undefined;
  /** The last check of each copy of a user's Secret, by its `namespace/name`. */
  readonly secretCopies = new Map<
    string,
    { readonly sourceVersion: string | undefined; readonly atMs: number; readonly blocked: readonly Blocked[] }
  >();
  /**
   * The guests of its PD, by cluster id; absent until PD has been asked. The guests' own reconciles read it, for their
   * status and to learn whether PD trusts their next CA.
   */
  guests: ReadonlyMap<number, GuestRegistration> | undefined;
  /** The RheaUsers of the last reconcile. The Secrets of their certificates have a record of them. */
  admission: Admission | undefined;
  /** The users' usage, and when PD was last asked for it. */
  usage: { readonly atMs: number; readonly byName: ReadonlyMap<string, UserUsage> } = {
    atMs: -Infinity,
    byName: new Map(),
  };
  /** The failed writes of RheaUsers' Secrets in the cluster's namespace, by name. */
  readonly teamWriteFailures = new Map<string, { readonly reason: string; readonly atMs: number }>();
  /** The backup agent's last report, and the one in the status. */
  agent:
    | {
        readonly podUid: string | undefined;
        readonly report: AgentReport | undefined;
        readonly atMs: number;
        readonly published: AgentReport | undefined;
        readonly publishedAtMs: number;
        readonly publishedWallMs: number;
      }
    | undefined;
  /** While a suspension waits for the backup agent: since when, and the lowest count of rounds that it reported. */
  suspension: { readonly sinceMs: number; rounds?: number | undefined; outcome?: LastPoint } | undefined;
  /** Statuses as they were written last, by kind and name. */
  readonly statuses = new Map<string, { readonly text: string; readonly atMs: number }>();

  /** The recent readings of each gateway's metrics, oldest first, by the uid of its pod. */
  gatewayReadings: ReadonlyMap<string, readonly GatewayReading[]> = new Map();
  /** Since when there has been a ready gateway whose metrics cannot be read, and the last error. */
  unreadGateway: { readonly sinceMs: number; readonly why: string } | undefined;
  gatewayScale: GatewayScaleState = {};
  /** The gateways' Deployments as they were last applied, with the generation that resulted, by name. */
  readonly appliedGateways = new Map<string, string>();
  /** The same for the right to reach them through the API server's proxy. */
  appliedProxyAccess: string | undefined;

  constructor(uid: string) {
    this.uid = uid;
  }

  /** Closes the connection to PD; the next call makes a new one. */
  dropPd(): void {
    this.pd?.admin.close();
    this.pd = undefined;
  }
}
