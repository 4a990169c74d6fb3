import type { Health } from "../../api.js";

/** What the frame passes to every view. */
export interface ViewProps {
  readonly params: Readonly<Record<string, string>>;
  /** Unknown whenever the data on display is stale. */
  readonly health: Health;
}
