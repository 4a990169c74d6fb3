/** Keeps values from Secrets out of previews, which end up in the logs of pipelines. */
import type { RheaClient } from "@rhea/client";
import { mayHoldSecrets } from "@rhea/resources/data";
import type { ShownChange } from "./change-lines.js";

/** Hides both values of each key that a RheaData takes, or may have taken, from a Secret. */
export async function withoutSecrets(client: RheaClient, changes: readonly ShownChange[]): Promise<ShownChange[]> {
  const keys = changes.map(({ key }) => key.toString());
  const isSecret = await mayHoldSecrets(client, keys);
  return changes.map((change, at) =>
    isSecret[at] === true ? { ...change, before: change.before && "hidden", after: change.after && "hidden" } : change,
  );
}
