import type { Claim } from "./records.js";

/** Why a RheaData cannot be applied. No key was written. The message may name keys, but never values. */
export interface Refusal {
  readonly kind: "refused";
  /**
   * The operator publishes it as a condition's reason. If releasing a deleted object's keys is `Blocked`, it removes
   * the finalizer anyway, so that reason must not stand for a transient failure.
   */
  readonly reason:
    | "SourceMissing"
    | "InvalidKey"
    | "NullField"
    | "TooLarge"
    | "QuotaExceeded"
    | "Blocked"
    | "KeyExists"
    | "DataMissing"
    | "InvalidPolicy"
    | "RuleViolated"
    | "UpgradeRequired";
  readonly message: string;
  /** The other object, if one owns a declared key. */
  readonly owner?: Claim;
}

export function refusal(reason: Refusal["reason"], message: string): Refusal {
  return { kind: "refused", reason, message };
}
