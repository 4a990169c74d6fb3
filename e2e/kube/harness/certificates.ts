/** The certificates in a namespace's Secrets. */
import { X509Certificate } from "node:crypto";
import { servedSerial } from "../../harness/probes.js";
import type { Secret } from "./kinds.js";
import type { Lane } from "./lane.js";
import { until } from "./wait.js";

/** A Secret's entries as texts. Empty if it does not exist. */
export async function secretTexts(lane: Lane, name: string): Promise<Readonly<Record<string, string>>> {
  const { data = {} } = (await lane.get<Secret>("Secret", name)) ?? {};
  return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, Buffer.from(value, "base64").toString()]));
}

export async function certificateIn(lane: Lane, secret: string): Promise<X509Certificate> {
  return new X509Certificate((await secretTexts(lane, secret))["tls.crt"] ?? "");
}

/** Waits until every member of the cluster serves with the certificate of its Secret, and `test` accepts that. */
export async function untilServed(
  lane: Lane,
  cluster: string,
  what: string,
  test: (leaf: X509Certificate) => boolean,
): Promise<void> {
  for (const [component, port] of [
    ["pd", 7400],
    ["store", 7410],
  ] as const)
    for (const { metadata, status } of await lane.rheaCluster(cluster).pods(component)) {
      const isServed = async () => {
        const leaf = await certificateIn(lane, `${metadata.name}-tls`);
        return test(leaf) && (await servedSerial({ host: status?.podIP ?? "", port })) === leaf.serialNumber;
      };
      await until(`${metadata.name} serves with ${what}`, isServed, 420_000, { everyMs: 2_000 });
    }
}

/** Ends the hour for which a replaced CA stays trusted. Call it once every pod has its new certificate. */
export async function endOverlap(lane: Lane, cluster: string): Promise<void> {
  const annotation = `rheakv.io/written-at=${new Date(0).toISOString()}`;
  for (const { metadata } of await lane.list("Secret", `rheakv.io/cluster=${cluster}`))
    if (metadata.annotations?.["rheakv.io/written-at"] !== undefined)
      await lane.kubectl(["annotate", "--overwrite", "secret", metadata.name, annotation]);
}
