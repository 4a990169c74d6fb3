/**
 * A running cluster `ns/demo` with the RheaKeyspace `a`. The API server and the keyspace are in memory; certificates
 * are real.
 */
import { KeyspaceState, type Admin, type KeyspaceAdmin, type KeyspaceInfo } from "@rhea/client";
import { RheaError, silentLogger } from "@rhea/common";
import { KeyspaceInfo as InfoCodec } from "@rhea/proto";
import { createRandom } from "@rhea/testkit";
import type { RheaKeyspaceSpec } from "../../../../api/index.js";
import { createCa } from "../../../../certificates/index.js";
import {
  RESOURCES,
  keyOf,
  type KubeClient,
  type KubeObject,
  type ObjectKey,
  type Resource,
} from "../../../../kube/index.js";
import { buildSecret, secretTexts } from "../../../../specs/index.js";
import { CLUSTERS } from "../../deps.js";
import { containerWith, makeFixture, metadataOf } from "../../testing/platform-fixture.js";
import { TeamDirectory } from "../../users/directory.js";
import { prefixStore } from "../../users/testing/teams-fixture.js";
import { Turns } from "../allowance.js";
import { Connections } from "../connections.js";
import { KEYSPACES } from "../observed.js";
import { revokeOrphans } from "../orphans.js";
import { reconcileKeyspace, type KeyspaceDeps } from "../reconcile.js";

/** A keyspace `a` that serves, unless said otherwise. */
export function infoOf(given: Parameters<typeof InfoCodec.encode>[0]): KeyspaceInfo {
  const settings = { quotaBytes: 2 ** 31, ...given.settings };
  return InfoCodec.decode(
    InfoCodec.encode({ name: "a", state: KeyspaceState.KEYSPACE_SERVING, ...given, settings }).finish(),
  );
}

/** What a test may read and change. */
export class KeyspaceFixture {
  readonly api = makeFixture({ etcd: { enabled: true } });
  readonly writes = this.api.writes;
  readonly events: string[] = [];
  readonly rng = createRandom(1);
  wallMs = Date.parse("2026-05-01T12:00:00Z");
  monotonicMs = 0;
  /** The keyspaces of the cluster, by name. */
  readonly infos = new Map<string, KeyspaceInfo | undefined>();
  isSilent = false;
  connects = 0;
  /** The operator leads for so many more writes. */
  writesLeft = Infinity;
  /** What the cache of RheaKeyspaces shows instead of the truth. */
  stale: ReturnType<KeyspaceFixture["object"]>;
  readonly namespaces = new Map<string, KubeObject>();
  readonly teams = new TeamDirectory({ store: this.namespaces, hasSynced: true });
  readonly prefixes = { used: new Set<string>(), recorded: new Map<string, string>(), isDown: false };
  readonly #deps = this.#makeDeps();

  /** The keyspace `a`. */
  get info(): KeyspaceInfo | undefined {
    return this.infos.get("a");
  }

  set info(info: KeyspaceInfo | undefined) {
    this.infos.set("a", info);
  }

  async start(spec: Partial<RheaKeyspaceSpec> = {}): Promise<this> {
    const status = {
      conditions: [{ type: "Ready", status: "True" }],
      containerStatuses: ["pd", "store"].map((name) => containerWith({ name, state: { running: {} } })),
    };
    const containers = [{ name: "store", ports: [{ containerPort: 2379 }] }];
    for (const name of ["demo-pd-0", "demo-store-0"])
      this.api.put(RESOURCES.pods, { metadata: metadataOf(name), spec: { containers }, status });
    this.putOfCluster("demo-client", { "ca.crt": "x", "tls.crt": "x", "tls.key": "x" });
    this.putOfCluster("demo-ca", { "ca.crt": await this.newCa() });
    this.api.put(KEYSPACES, {
      metadata: { name: "a", namespace: "ns", uid: "a-1", generation: 1 },
      spec: { clusterName: "demo", ...spec },
    });
    return this;
  }

  /** Gives the cluster the status of one that is or has a standby. */
  setRole(role: "Primary" | "Demoting" | "Standby", appliedTime?: string): void {
    const conditions = [{ type: "Primary", status: role === "Primary" ? "True" : "False" }];
    this.api.edit(CLUSTERS, "demo", { status: { conditions, standby: { role, ...(appliedTime && { appliedTime }) } } });
  }

  async newCa(): Promise<string> {
    return (await createCa({ name: "demo-ca", nowMs: this.wallMs, validMs: 1e12, rng: this.rng })).certPem;
  }

  putOfCluster(name: string, texts: Record<string, string>): void {
    this.api.put(RESOURCES.secrets, buildSecret(this.api.objects().identity, name, texts));
  }

  object(name = "a", namespace = "ns") {
    return this.api.get(KEYSPACES, name, namespace);
  }

  secret(name = "a-etcd", namespace = "ns"): Record<string, string> {
    return secretTexts(this.api.get(RESOURCES.secrets, name, namespace) ?? {});
  }

  async remove(resource: Resource<KubeObject>, name: string, namespace = "ns"): Promise<void> {
    await this.api.kube.delete(resource, { namespace, name });
  }

  /** Makes one reconcile; returns the reason of Ready, or `released`. `writes` has those of this reconcile alone. */
  async reconcile(name = "a", namespace = "ns"): Promise<string | undefined> {
    this.writes.splice(0);
    await reconcileKeyspace(this.#deps, `${namespace}/${name}`, new AbortController().signal);
    const { metadata, status } = this.object(name, namespace) ?? {};
    return metadata?.finalizers?.length === 0 ? "released" : status?.conditions?.[0]?.reason;
  }

  /** Looks for keyspaces without an object, with an empty cache of those. Returns when it would look again. */
  async revokeOrphans(): Promise<number | undefined> {
    const deps = { ...this.#deps, allKeyspaces: () => [] };
    return (await revokeOrphans(deps, "ns/demo", new AbortController().signal)).requeueAfterMs;
  }

  #makeDeps(): KeyspaceDeps {
    const { caches, kube: client } = this.api;
    const clock = { monotonicMs: () => this.monotonicMs, wallMs: () => this.wallMs };
    const mergePatch = (resource: Resource<KubeObject>, key: ObjectKey, patch: KubeObject) =>
      this.api.get(resource, key.name, key.namespace)?.metadata?.resourceVersion === patch.metadata?.resourceVersion
        ? client.mergePatch(resource, key, patch)
        : Promise.reject(new RheaError("KUBE_CONFLICT", "it has changed"));
    const applyStatus = (resource: Resource<KubeObject>, object: KubeObject) =>
      mergePatch(resource, keyOf(object), object);
    const connectPd = () => {
      this.connects++;
      return { keyspaces: this.#admin(), close: () => undefined } as unknown as Admin;
    };
    const connections = new Connections({ caches, clock, connectPd, logger: silentLogger });
    return {
      kube: { ...client, mergePatch, applyStatus } as KubeClient,
      caches,
      clock,
      rng: this.rng,
      logger: silentLogger,
      events: { record: ({ reason }) => void this.events.push(reason) },
      isLeader: () => this.writesLeft-- > 0,
      settings: { defaultImage: "rhea:1" },
      keyspaces: { get: (key) => this.stale ?? this.object(key.split("/")[1], key.split("/")[0]) },
      teams: this.teams,
      connectPrefixes: () => prefixStore(this.prefixes),
      turns: new Turns(),
      clustersIn: () => ({ caches, connections }),
    };
  }

  #admin(): Pick<KeyspaceAdmin, "names" | "describe" | "create" | "configure" | "delete"> {
    const change = (verb: string, info: KeyspaceInfo) => {
      this.writes.push(`${verb} keyspace`);
      this.infos.set(info.name, info);
      return Promise.resolve(info);
    };
    return {
      names: () => Promise.resolve([...this.infos.keys()]),
      describe: (name) =>
        this.isSilent
          ? Promise.reject(new RheaError("UNAVAILABLE", "no leader"))
          : Promise.resolve(this.infos.get(name)),
      create: (name, made) => change("create", infoOf({ ...made, name, id: 2 + this.rng.int(2 ** 30) })),
      configure: ({ name }, { owner, ...settings }) => {
        const info = this.infos.get(name);
        return change(
          "configure",
          infoOf({ ...info, owner: owner ?? info?.owner, settings: { ...info?.settings, ...settings } }),
        );
      },
      delete: ({ name, id }) => {
        if (this.infos.get(name)?.id === id) this.infos.delete(name);
        return Promise.resolve();
      },
    };
  }
}
