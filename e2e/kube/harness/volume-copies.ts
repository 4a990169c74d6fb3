import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { mustRun } from "./command.js";
import type { KubeObject, Manifest, Pod } from "./kinds.js";
import type { Lane } from "./lane.js";
import { killContainer } from "./nodes.js";
import { until } from "./wait.js";

type Claim = KubeObject & { readonly spec: { readonly volumeName: string } };
type Volume = KubeObject & { readonly spec: { readonly local: { readonly path: string } } };

/**
 * Returns a function that copies the volume of a pod in `lane` at one instant, like a snapshot. Its result is a volume
 * and a claim for `target`, without UIDs, owners or status. Call this in `describe`, after `useLane`.
 */
export function useVolumeCopies(lane: Lane, target = lane): (pod: Pod) => Promise<Manifest[]> {
  const copies = mkdtempSync(join(tmpdir(), "rhea-copies-"));
  const volumes: string[] = [];
  after(async () => {
    for (const name of volumes) await lane.remove("PersistentVolume", name);
    rmSync(copies, { recursive: true, force: true });
  });

  return async (pod) => {
    const claim = await lane.get<Claim>("PersistentVolumeClaim", `data-${pod.metadata.name}`);
    const volume = await lane.get<Volume>("PersistentVolume", claim?.spec.volumeName ?? "");
    assert.ok(claim && volume);
    const { name, labels = {}, annotations = {} } = claim.metadata;
    const [path, volumeName] = [join(copies, name), `${target.namespace}-${name}`];
    await killContainer(pod, "SIGSTOP");
    await mustRun("cp", ["-a", volume.spec.local.path, path]).finally(() => killContainer(pod, "SIGCONT"));
    volumes.push(volumeName);
    const ours = Object.fromEntries(Object.entries(annotations).filter(([key]) => !key.includes("kubernetes.io/")));
    // Reserved, or a claim of a spec that runs beside this one could bind it.
    const claimRef = { namespace: target.namespace, name };
    const spec = { ...volume.spec, local: { path }, claimRef, persistentVolumeReclaimPolicy: "Retain" };
    return [
      { apiVersion: "v1", kind: "PersistentVolume", metadata: { name: volumeName }, spec },
      {
        apiVersion: "v1",
        kind: "PersistentVolumeClaim",
        metadata: { name, labels, annotations: ours },
        spec: { ...claim.spec, volumeName },
      },
    ];
  };
}

/** Waits until `recover` reaches the three stores of demo. A pod can wait long for its restored claim to bind. */
export async function untilStoresAnswer(lane: Lane): Promise<void> {
  const plan = () => lane.plugin(["recover", "demo", "--from-copies", "--dry-run", "-o", "json"]);
  const stores = async () => (JSON.parse((await plan()).out) as { stores: { state: string }[] }).stores;
  const allAnswer = async () => (await stores()).filter(({ state }) => state !== "lost").length === 3;
  await until("three stores answer", allAnswer, 90_000);
}
