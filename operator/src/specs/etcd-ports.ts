import { createHash } from "node:crypto";
import type { DesiredEtcd } from "../api/index.js";
import { PORTS } from "./identity.js";

/**
 * The ports on which stores serve etcd clients, for pods, the Service and the NetworkPolicy. A dedicated port's name
 * (at most 15 characters) derives from its keyspace, so during a rollout the Service skips pods that still serve
 * another keyspace on that number. The shared port must come first, because the Service gives the user's `nodePort` to
 * the first port.
 */
export function etcdPorts(etcd: DesiredEtcd | undefined): { readonly name: string; readonly port: number }[] {
  const dedicated = (etcd?.keyspacePorts ?? []).map(({ keyspace, port }) => ({
    name: `ks-${createHash("sha256").update(keyspace).digest("hex").slice(0, 12)}`,
    port,
  }));
  return [{ name: "etcd", port: PORTS.etcd }, ...dedicated];
}
