/** Runs the reconcilers of a serving cluster `ns/demo` and of its RheaUsers, over an API server and a PD in memory. */
import assert from "node:assert/strict";
import type { Admin, RheaClient } from "@rhea/client";
import { RheaError, silentLogger } from "@rhea/common";
import { FEATURE_LEVEL, RevocationList, UserUsage, usersProblem, type Revocation, type UserInit } from "@rhea/proto";
import { claimPrefix } from "@rhea/resources/data";
import { createRandom } from "@rhea/testkit";
import type { RheaClusterSpec, RheaUserSpec } from "../../../../api/index.js";
import { describeCertificate } from "../../../../certificates/index.js";
import {
  RESOURCES,
  keyOf,
  type CertificateSigningRequest,
  type KubeClient,
  type KubeObject,
  type Resource,
} from "../../../../kube/index.js";
import { Expectations } from "../../../../runtime/index.js";
import { secretTexts } from "../../../../specs/index.js";
import { CLUSTERS, type PlatformDeps } from "../../deps.js";
import { reconcileCluster } from "../../reconcile.js";
import type { Fixture } from "../../testing/platform-fixture.js";
import { makeServing, pdResponses } from "../../testing/reconcile-fixture.js";
import { TeamDirectory } from "../directory.js";
import { answerRequest } from "../person-signer.js";
import type { PrefixStore } from "../prefix-claims.js";
import { reconcileUser } from "../reconcile.js";
import { USERS, type RheaUserObject } from "../team-user.js";

type RecordedEvent = Parameters<PlatformDeps["events"]["record"]>[0];

export const TEAMS = { namespaceSelector: { matchLabels: { team: "true" } }, maxQuota: "1Gi" };

export async function startTeams(spec: Partial<RheaClusterSpec> = {}): Promise<TeamsFixture> {
  const fixture = new TeamsFixture(await makeServing({ tls: {}, gateway: {}, teams: TEAMS, ...spec }));
  await fixture.settle();
  return fixture;
}

export function prefixStore(state: TeamsFixture["prefixes"]): PrefixStore {
  const { used, recorded } = state;
  const client = {
    get: (key: string) =>
      state.isDown
        ? Promise.reject(new RheaError("UNAVAILABLE", "no store responds"))
        : Promise.resolve(recorded.get(key)),
    put: (key: string, value: string) => Promise.resolve(recorded.set(key, value)),
    scan: ({ prefix }: { prefix: string }) => Promise.resolve(used.has(prefix.slice(0, -1)) ? [{}] : []),
    locks: () => [],
    sequences: () => [],
    scanHistory: () => [],
  } as unknown as RheaClient;
  return { claim: (...request) => claimPrefix(client, ...request), close: () => Promise.resolve() };
}

export class TeamsFixture {
  readonly api: Fixture;
  nowMs = Date.parse("2026-05-01T12:00:00Z");
  readonly pd = {
    featureLevel: FEATURE_LEVEL,
    users: [] as UserInit[],
    revoked: new RevocationList(),
    bytes: 0,
    updates: 0,
  };
  /** The namespaces under whose prefix the cluster has keys, and its records of teams. */
  readonly prefixes = { used: new Set<string>(), recorded: new Map<string, string>(), isDown: false };
  /** All calls to the API server, and how long each takes. */
  calls = 0;
  callMs = 0;
  /** The API server refuses to write an object whose `namespace/name` matches. */
  refused: RegExp | undefined;
  /** The cluster's Ready condition, each time that it was written. */
  readonly readiness: string[] = [];
  readonly events: string[] = [];
  readonly namespaces = { store: new Map<string, KubeObject>(), hasSynced: true };
  readonly users = { store: new Map<string, RheaUserObject>(), hasSynced: true };
  readonly #queue = new Set<string>();
  readonly #rng = createRandom(1);
  #uids = 0;
  #namespaceUids = 0;
  #deps: PlatformDeps & { readonly teams: TeamDirectory };

  constructor(api: Fixture) {
    this.api = api;
    this.#deps = this.#makeDeps();
  }

  restartOperator(): void {
    this.#deps = this.#makeDeps();
  }

  label(name: string, labels: Record<string, string> = TEAMS.namespaceSelector.matchLabels): void {
    const { uid = `namespace-${++this.#namespaceUids}` } = this.namespaces.store.get(name)?.metadata ?? {};
    this.namespaces.store.set(name, { metadata: { name, uid, labels } });
  }

  /** Creates or edits the RheaUser `namespace/name`. A new namespace is a team's. */
  apply(key: string, spec: Partial<RheaUserSpec> = {}): void {
    const [namespace = "", name = ""] = key.split("/");
    if (!this.namespaces.store.has(namespace)) this.label(namespace);
    const before = this.users.store.get(key);
    const { uid = `user-${String(++this.#uids).padStart(5, "0")}`, generation = 0 } = before?.metadata ?? {};
    const metadata = { namespace, name, uid, generation: generation + 1 };
    this.users.store.set(key, { ...before, metadata, spec: { clusterName: "demo", clusterNamespace: "ns", ...spec } });
    this.#queue.add(key);
  }

  editCluster(patch: { readonly spec?: object; readonly metadata?: object }): void {
    const { generation = 0 } = this.api.get(CLUSTERS, "demo")?.metadata ?? {};
    this.api.edit(CLUSTERS, "demo", patch);
    if (patch.spec !== undefined) this.api.edit(CLUSTERS, "demo", { metadata: { generation: generation + 1 } });
  }

  /** Confirms the edit of `spec.teams` that the status reports. */
  async confirmTeams(): Promise<void> {
    await this.settle();
    const confirmation = this.clusterStatus()?.teams?.edit?.confirmation;
    assert.ok(confirmation !== undefined, "no edit waits");
    this.editCluster({ metadata: { annotations: { "rheakv.io/confirm-teams": confirmation } } });
    await this.settle();
  }

  clusterStatus() {
    return this.api.get(CLUSTERS, "demo")?.status;
  }

  /** PD's users, without the suffix of a RheaUser's name. */
  names(): string[] {
    return this.pd.users.map(({ name = "" }) => name.replace(/\.[0-9a-f]{8}$/, ""));
  }

  /** Whether PD and the stores would accept the certificate. */
  accepts(pem = ""): boolean {
    const { uris, issuedAtMs } = describeCertificate(pem);
    const name = uris[0]?.split("/").at(-1) ?? "";
    const { users, revoked } = this.pd;
    return (
      users.some((user) => user.name === name) && !revoked.revokes({ role: "client", name, notBeforeMs: issuedAtMs })
    );
  }

  /** Reconciles the cluster, and then the RheaUsers that are queued. Returns the writes. */
  async round(afterMs = 1_000): Promise<string[]> {
    this.nowMs += afterMs;
    await reconcileCluster(this.#deps, "ns/demo");
    const keys = [...this.#queue];
    this.#queue.clear();
    for (const object of keys.flatMap((key) => this.users.store.get(key) ?? []))
      await reconcileUser({ ...this.#deps, cachesOf: () => this.api.caches }, object);
    return this.api.writes.splice(0);
  }

  /** Runs until two rounds have changed nothing. */
  async settle(): Promise<void> {
    for (let rounds = 0, quiet = 0; quiet < 2; rounds++) {
      const { updates } = this.pd;
      const writes = await this.round();
      quiet = writes.length === 0 && updates === this.pd.updates ? quiet + 1 : 0;
      assert.ok(rounds < 200, `it still writes ${writes.join()}`);
    }
  }

  /** Has the operator answer a person's request for the RheaUser, and returns the request's status. */
  async answer(key: string, request: CertificateSigningRequest): Promise<CertificateSigningRequest["status"]> {
    let status: CertificateSigningRequest["status"];
    const mergePatch = (_resource: unknown, _key: unknown, patch: CertificateSigningRequest) =>
      Promise.resolve((status = { ...status, ...patch.status }));
    const kube = { mergePatch } as unknown as KubeClient;
    const object = this.users.store.get(key) ?? assert.fail(key);
    await answerRequest({ ...this.#deps, kube, cachesOf: () => this.api.caches }, request, object);
    return status;
  }

  status(key: string) {
    return this.users.store.get(key)?.status;
  }

  /** As `Stalled Reason: message`, of the condition that is true. */
  health(key: string): string {
    const { type, reason, message } = this.status(key)?.conditions?.find(({ status }) => status === "True") ?? {};
    return `${type ?? ""} ${reason ?? ""}: ${message ?? ""}`;
  }

  secret(key: string): Record<string, string> {
    const [namespace = "", name = ""] = key.split("/");
    return secretTexts(this.api.get(RESOURCES.secrets, name, namespace) ?? {});
  }

  /** The gateway's users, with their ServiceAccounts. */
  gatewayUsers(): { readonly name: string; readonly serviceAccounts: unknown }[] {
    return [...this.api.caches.secrets.store.values()]
      .flatMap((secret) => Object.entries(secretTexts(secret)).filter(([file]) => /^users.*json$/.test(file)))
      .flatMap(([, list]) => JSON.parse(list) as ReturnType<TeamsFixture["gatewayUsers"]>);
  }

  #makeDeps() {
    const clock = { monotonicMs: () => this.nowMs, wallMs: () => this.nowMs };
    const teams = new TeamDirectory(this.namespaces);
    teams.watched.set(undefined, { users: this.users, queue: (key) => void this.#queue.add(key) });
    return {
      teams,
      clock,
      caches: this.api.caches,
      kube: this.#kube(),
      rng: this.#rng,
      logger: silentLogger,
      isLeader: () => true,
      reconcilerStates: new Map(),
      events: {
        record: ({ type, reason, note }: RecordedEvent) => void this.events.push(`${type} ${reason}: ${note}`),
      },
      expectations: new Expectations({ clock, logger: silentLogger }),
      settings: { defaultImage: "rhea:1" },
      metrics: undefined,
      connectPd: () => this.#admin(),
      connectPrefixes: () => prefixStore(this.prefixes),
    };
  }

  #kube(): KubeClient {
    const applyStatus = (resource: Resource<KubeObject>, object: RheaUserObject) => {
      const { namespace = "", name } = keyOf(object);
      const user = resource === USERS ? this.users.store.get(`${namespace}/${name}`) : undefined;
      const { status = {} } = object;
      // Server-side apply removes what the status leaves out.
      if (user === undefined) for (const each of [null, status]) this.api.edit(resource, name, { status: each });
      else this.users.store.set(`${namespace}/${name}`, { ...user, status });
      if (resource === CLUSTERS)
        this.readiness.push(status.conditions?.find(({ type }) => type === "Ready")?.status ?? "");
      this.api.writes.push(`status ${resource.plural} ${name}`);
      return Promise.resolve(object);
    };
    const calls = Object.entries({ ...this.api.kube, applyStatus }) as [string, (...args: unknown[]) => unknown][];
    const counted = calls.map(([verb, call]) => [
      verb,
      (resource: unknown, object: KubeObject, ...rest: unknown[]) => {
        this.calls++;
        this.nowMs += this.callMs;
        const key = `${object.metadata?.namespace ?? ""}/${object.metadata?.name ?? ""}`;
        if (verb !== "applyStatus" && this.refused?.test(key) === true)
          return Promise.reject(new RheaError("KUBE_FORBIDDEN", "exceeded quota"));
        const rolledOut = { status: { replicas: 2, updatedReplicas: 2, readyReplicas: 2 } };
        return call(resource, object.kind === "Deployment" ? { ...object, ...rolledOut } : object, ...rest);
      },
    ]);
    return Object.fromEntries(counted) as KubeClient;
  }

  #admin(): Admin {
    const { pd } = this;
    const healthy = pdResponses() as Admin;
    const usageOf = ({ name, quotaBytes }: UserInit) => {
      const row = { name, quotaBytes, bytes: pd.bytes, keys: Math.ceil(pd.bytes / 1_000) };
      return UserUsage.decode(
        UserUsage.encode({
          ...row,
          quotaBytes: quotaBytes ?? 0,
          name: name ?? "",
          isOverQuota: pd.bytes > (quotaBytes ?? Infinity),
        }).finish(),
      );
    };
    const own = {
      async clusterInfo() {
        const info = await healthy.clusterInfo();
        const config = { ...info.config, users: { list: pd.users }, revocations: { list: pd.revoked.entries } };
        return { ...info, featureLevel: pd.featureLevel, config };
      },
      setClusterConfig({ users, revocations }: { users: { list: UserInit[] }; revocations?: { list: Revocation[] } }) {
        assert.equal(usersProblem(users.list), undefined);
        Object.assign(pd, { users: users.list, revoked: pd.revoked.with(revocations?.list), updates: pd.updates + 1 });
        return Promise.resolve();
      },
      userUsage: () => Promise.resolve(pd.users.map(usageOf)),
    };
    return { ...healthy, ...own } as unknown as Admin;
  }
}
