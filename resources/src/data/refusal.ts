import type { Claim } from "./records.js";

/** Why a RheaData cannot be applied. Nothing was written. The message may name keys, but never values. */
export interface Refusal {
  readonly kind: "refused";
  readonly reason: "SourceMissing" | "InvalidKey" | "TooLarge" | "Blocked" | "KeyExists";
  readonly message: string;
  /** The other object, if one owns a declared key. */
  readonly owner?: Claim;
}

export function refusal(reason: Refusal["reason"], message: string): Refusal {
  return { kind: "refused", reason, message };
}
