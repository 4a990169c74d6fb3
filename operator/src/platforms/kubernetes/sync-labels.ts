/** Tells PD where stores stand: on Kubernetes a store's process knows no more than its node's name. Says only what differs. */
import type { Admin } from "@rhea/client";
import { RheaError, type Logger } from "@rhea/common";
import { labelNames } from "@rhea/proto";
import type { Blocked, Observed } from "../../plan/index.js";

const ZONE = "topology.kubernetes.io/zone";
/** A view of PD that is older says that PD does not answer: it is not asked for more. */
const MAX_VIEW_AGE_MS = 5_000;
const TIMEOUT_MS = 1_500;

/** Brings PD's labels of stores in line with their nodes; returns what cannot be done. Never fails: a label can wait for the next pass. */
export async function syncLabels(
  { stores, view }: Pick<Observed, "stores" | "view">,
  pd: () => Admin,
  logger: Logger,
): Promise<readonly Blocked[]> {
  if (view === undefined || view.ageMs > MAX_VIEW_AGE_MS) return [];
  // A store knows its host by itself. Any label but these two is the node's label of that name.
  const names = [...new Set(["zone", ...labelNames(view.config.locationLabels ?? "")])].filter((one) => one !== "host");
  for (const { name, process, host } of stores) {
    const known = view.stores.find((store) => store.name === name && store.state !== "tombstone");
    if (process.kind !== "running" || known === undefined) continue;
    const changes = names.flatMap((label) => {
      const value = host?.labels[label === "zone" ? ZONE : label] ?? ""; // none: it has been told by hand, or there are none
      return value === "" || known.labels[label] === value ? [] : [[label, value] as const];
    });
    if (changes.length === 0) continue;
    const labels = Object.fromEntries(changes);
    try {
      await pd().setStoreLabels(known.storeId, labels, { origin: "operator", timeoutMs: TIMEOUT_MS });
      logger.log("info", "reported a store's labels to PD", { name, labels: JSON.stringify(labels) });
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      // Those after it would fail likewise, and each would take its time.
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
