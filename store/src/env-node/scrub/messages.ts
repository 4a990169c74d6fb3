/** What the main thread and the scrubber's worker tell each other. */
import type { Damage } from "./scrubber.js";

export interface ScrubWorkerData {
  readonly directory: string;
  readonly bytesPerSecond: number;
  readonly maxHeldTables: number;
}

/** The worker answers each request with `done`, after any other report that it causes. */
export type ScrubRequest = "verifyAll" | "start" | "releaseCompacted";

export type ScrubReport =
  | { readonly kind: "done" }
  | { readonly kind: "progress"; readonly doneBytes: number; readonly totalBytes: number }
  /** It has verified every table that was there when the pass began. */
  | { readonly kind: "pass" }
  /** The worker does nothing afterwards. */
  | { readonly kind: "damage"; readonly damage: Damage }
  /** An error that is no sign of damage, such as too many open files. The worker tries again. */
  | { readonly kind: "failure"; readonly message: string };
