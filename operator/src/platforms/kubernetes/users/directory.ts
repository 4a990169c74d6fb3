/** What the controllers of one operator share about teams: the caches of namespaces and RheaUsers, and the reports. */
import type { UserUsage } from "@rhea/proto";
import { clusterNamespaceOf, type TeamsSpec } from "../../../api/index.js";
import type { InformerView, KubeObject, Secret } from "../../../kube/index.js";
import type { Health } from "../status/kstatus.js";
import { isSubset } from "../subset.js";
import { PrefixClaims } from "./prefix-claims.js";
import type { RheaUserObject, TeamUser } from "./team-user.js";

/** What a cluster's reconcile has found for one generation of a RheaUser. */
export interface UserReport {
  /** Changes with the rest. */
  readonly version: string;
  readonly uid: string | undefined;
  readonly generation: number | undefined;
  readonly health: Health;
  /** `health` says only that PD has yet to confirm the user, so a Ready status can stay. */
  readonly isTentative: boolean;
  readonly user: TeamUser | undefined;
  /** The Secret in the cluster's namespace, once its files work. */
  readonly source: Secret | undefined;
  readonly usage: UserUsage | undefined;
}

interface Watched {
  readonly users: Pick<InformerView<RheaUserObject>, "store" | "hasSynced">;
  /** Queues a RheaUser. */
  readonly queue: (key: string) => void;
}

/** `namespace/name` of a RheaUser's cluster. */
export function clusterKeyOf(user: RheaUserObject): string {
  return `${clusterNamespaceOf(user)}/${user.spec.clusterName}`;
}

export class TeamDirectory {
  /** By namespace; `undefined` stands for all. Each controller adds itself before any starts. */
  readonly watched = new Map<string | undefined, Watched>();
  readonly #namespaces: Pick<InformerView<KubeObject>, "store" | "hasSynced">;
  /** By the key of the cluster, and of the RheaUser. */
  readonly #reports = new Map<string, ReadonlyMap<string, UserReport>>();
  /** By the key of the cluster. */
  readonly #claims = new Map<string, { readonly uid: string; readonly claims: PrefixClaims }>();

  constructor(namespaces: Pick<InformerView<KubeObject>, "store" | "hasSynced">) {
    this.#namespaces = namespaces;
  }

  /** Undefined if the cache does not have the namespace, which must not be taken for a removed label. */
  isTeam(teams: TeamsSpec | undefined, namespace: string): boolean | undefined {
    if (teams === undefined) return false;
    const found = this.#namespaces.store.get(namespace);
    return found && isSubset(teams.namespaceSelector.matchLabels, found.metadata?.labels);
  }

  /** The namespaces that these settings select. Undefined until the cache has all namespaces. */
  namespacesOf(teams: TeamsSpec | undefined): ReadonlySet<string> | undefined {
    if (!this.#namespaces.hasSynced) return undefined;
    return new Set(this.#namespaces.store.keys().filter((namespace) => this.isTeam(teams, namespace)));
  }

  /** Whether `usersOf` has every RheaUser of this namespace. One that is gone has none, and cannot be listed. */
  isListed(namespace: string): boolean {
    const isGone = this.#namespaces.hasSynced && !this.#namespaces.store.has(namespace);
    return isGone || this.#watcherOf(namespace)?.users.hasSynced === true;
  }

  usersOf(clusterKey: string): RheaUserObject[] {
    return [...this.watched.values()]
      .flatMap(({ users }) => [...users.store.values()])
      .filter((user) => clusterKeyOf(user) === clusterKey && user.metadata?.deletionTimestamp === undefined);
  }

  claimsOf(clusterKey: string, uid: string): PrefixClaims {
    const known = this.#claims.get(clusterKey);
    if (known?.uid === uid) return known.claims;
    const claims = new PrefixClaims((namespace) => this.#tenantOf(namespace));
    this.#claims.set(clusterKey, { uid, claims });
    return claims;
  }

  forget(clusterKey: string): void {
    this.publish(clusterKey, new Map());
    this.#claims.delete(clusterKey);
  }

  reportOf(clusterKey: string, key: string): UserReport | undefined {
    return this.#reports.get(clusterKey)?.get(key);
  }

  /** Replaces a cluster's reports, and queues the RheaUsers whose report has changed. */
  publish(clusterKey: string, reports: ReadonlyMap<string, UserReport>): void {
    const before = this.#reports.get(clusterKey);
    if (reports.size === 0) this.#reports.delete(clusterKey);
    else this.#reports.set(clusterKey, reports);
    for (const key of new Set([...reports.keys(), ...(before?.keys() ?? [])]))
      if (before?.get(key)?.version !== reports.get(key)?.version) this.#watcherOf(key.split("/")[0])?.queue(key);
  }

  /** Kubernetes has no ID of its own, so the UID of kube-system stands for it. */
  #tenantOf(namespace: string): string | undefined {
    const { store, hasSynced } = this.#namespaces;
    if (!hasSynced || !store.has(namespace)) return undefined;
    return ["kube-system", namespace].map((name) => store.get(name)?.metadata?.uid).join("/");
  }

  #watcherOf(namespace: string | undefined): Watched | undefined {
    return this.watched.get(namespace) ?? this.watched.get(undefined);
  }
}
