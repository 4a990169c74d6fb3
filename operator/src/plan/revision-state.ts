/** What a platform observes and persists for revisions.ts. */

/** The two kinds of processes. */
export type Component = "pd" | "store";

/** The image and settings of a member's pod. */
export interface Revision {
  /** The planner reads only `image`. Equal revisions have deeply equal settings. */
  readonly settings: Readonly<Record<string, string>>;
  /** The Secrets with which its image was pulled. */
  readonly pullSecrets: readonly string[];
  /** How the spec differs; absent if this is the spec's revision. */
  readonly outdated?: string;
  /** The highest feature level at which it is known to have served. */
  readonly featureLevel?: number;
}

/** The progress of the spec's revision. If it is lost, at most one step is repeated. */
export interface RolloutState {
  /**
   * The members that the rollout has reached, and that do not serve yet. The value is the Unix time in ms from which
   * the deadline counts, or null while it does not.
   */
  readonly updating: Readonly<Record<string, number | null>>;
  /** Holds the rollout for this generation of the spec. */
  readonly failure?: { readonly generation: number; readonly message: string };
}

export interface ObservedRollout {
  /** The previous plan's state, or an empty one if the spec's revision has changed since. */
  readonly state: RolloutState;
  /** Present if the spec's revision has not passed its dry run. */
  readonly rejection?: "quota" | "other";
}
