/**
 * Copies nodes' topology labels to their stores in the placement driver (PD), since a pod knows only its node's name.
 *
 * PD spreads replicas by these labels. They are only added or changed, never removed.
 */
import type { Admin } from "@rhea/client";
import { RheaError, type Logger } from "@rhea/common";
import { labelNames } from "@rhea/proto";
import type { Blocked, Observed } from "../../../plan/index.js";

const ZONE = "topology.kubernetes.io/zone";
/** An older view means that PD is unreachable, so no update is tried. */
const MAX_VIEW_AGE_MS = 5_000;
const TIMEOUT_MS = 1_500;

/** Sends the labels that differ. Failures are returned as blocked entries, and retried by the next reconcile. */
export async function syncLabels(
  { stores, view }: Pick<Observed, "stores" | "view">,
  pd: () => Admin,
  logger: Logger,
): Promise<readonly Blocked[]> {
  if (view === undefined || view.ageMs > MAX_VIEW_AGE_MS) return [];
  // A store sets "host" itself. "zone" comes from the node's topology label, and any other from the node label of the
  // same name.
  const names = [...new Set(["zone", ...labelNames(view.config.locationLabels ?? "")])].filter((one) => one !== "host");
  for (const { name, process, host } of stores) {
    const known = view.stores.find((store) => store.name === name && store.state !== "tombstone");
    if (process.kind !== "running" || known === undefined) continue;
    const changes = names.flatMap((label) => {
      const value = host?.labels[label === "zone" ? ZONE : label] ?? ""; // if absent, keep a label set by hand
      return value === "" || known.labels[label] === value ? [] : [[label, value] as const];
    });
    if (changes.length === 0) continue;
    const labels = Object.fromEntries(changes);
    try {
      await pd().setStoreLabels(known.storeId, labels, { origin: "operator", timeoutMs: TIMEOUT_MS });
      logger.log("info", "reported a store's labels to PD", { name, labels: JSON.stringify(labels) });
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      // Stop here: the other stores would each wait for the same failure.
      return [
        {
          object: name,
          reason: `its ${changes.map((change) => change.join(" ")).join(", ")} cannot be reported to PD, which places replicas by it: ${code}: ${message}`,
        },
      ];
    }
  }
  return [];
}
