/** Turns the ports and TLS server names that select keyspaces into store settings and certificate names. */
import type { EtcdSpec } from "@rhea/resources";

type Routes = Pick<EtcdSpec, "keyspacePorts" | "serverNames" | "keyspaceDomain">;

/**
 * Unused settings are undefined, as running stores have recorded them. Lists are sorted, so that
 * reordering the spec restarts no store. `portOffset` separates the ports of local stores, which share one host. Every
 * key is present even without routes, because specs/pod-settings.ts lists them to detect a removed route.
 */
export function routeSettings({ keyspacePorts = [], serverNames = [], keyspaceDomain }: Routes = {}, portOffset = 0) {
  const listOf = (entries: string[]) => (entries.length === 0 ? undefined : entries.sort());
  return {
    "etcd.keyspacePorts": listOf(keyspacePorts.map(({ keyspace, port }) => `${keyspace}=${port + portOffset}`)),
    "etcd.serverNames": listOf(serverNames.map(({ keyspace, host }) => `${keyspace}=${host}`)),
    "etcd.keyspaceDomain": keyspaceDomain,
  };
}

export function routeDnsNames({ serverNames = [], keyspaceDomain }: Routes): string[] {
  return [...serverNames.map(({ host }) => host), ...(keyspaceDomain === undefined ? [] : [`*.${keyspaceDomain}`])];
}
