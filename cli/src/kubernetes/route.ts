import type { Target } from "../environment.js";

/** How `kubectl rhea` reaches a cluster, and as whom. */
export interface Route {
  readonly target: Omit<Target, "name" | "timeoutMs">;
  /** Why the target has no PD. */
  readonly noPd?: string | undefined;
  close(): void;
}
