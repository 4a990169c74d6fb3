/**
 * The Kubernetes writes of one reconcile. Each checks leadership first. If `expectations` is given, the write is
 * recorded there until the caches reflect it.
 */
import { RheaError } from "@rhea/common";
import {
  keyOf,
  isNamespaceTerminating,
  type CallOptions,
  type KubeObject,
  type Resource,
} from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { hasSameUserKeys, metadataPatch } from "../../../specs/index.js";
import { isForeign, isForeignClaim } from "../observe/cluster-objects.js";
import type { PlatformDeps } from "../deps.js";
import { failedWrite } from "./refusals.js";

/**
 * The result of a deletion. `terminating`: it waits for a grace period or finalizers. `changed`: a precondition failed,
 * and nothing was deleted.
 */
type Removal = "gone" | "terminating" | "changed";

/** Omit `expectations` for objects that the caches do not hold, or reconciles would wait for them until a relist. */
type WriterDeps = Pick<PlatformDeps, "kube" | "isLeader"> & Partial<Pick<PlatformDeps, "expectations">>;

/** After this long, the observation behind a write is stale. */
const TIMEOUT_MS = 10_000;

/** Writes objects of the cluster `key`. Every call is idempotent. */
export class Writer {
  readonly #deps: WriterDeps;
  readonly #key: string;
  readonly #signal: AbortSignal | undefined;
  readonly #timeoutMs: () => number;
  readonly #clusterName: string;

  constructor(deps: WriterDeps, key: string, signal: AbortSignal | undefined, timeoutMs = () => TIMEOUT_MS) {
    this.#deps = deps;
    this.#key = key;
    this.#signal = signal;
    this.#timeoutMs = timeoutMs;
    this.#clusterName = key.slice(key.indexOf("/") + 1);
  }

  /** Creates an object unless it exists. */
  async create<T extends KubeObject>(resource: Resource<T>, object: NoInfer<T>): Promise<void> {
    requireLeader(this.#deps);
    try {
      // A pod holds the user's template, whose misspelt fields must not be dropped.
      const options = { ...this.#options(), isStrict: resource.kind === "Pod" };
      this.#wrote(resource, await this.#deps.kube.create(resource, object, options));
    } catch (error) {
      if (RheaError.from(error).code !== "ALREADY_EXISTS") throw error;
      await this.#adoptExisting(resource, object);
    }
  }

  /** Forced server-side apply. Throws OPERATION_REFUSED if the existing object does not belong to the cluster. */
  async apply<T extends KubeObject>(resource: Resource<T>, object: NoInfer<T>): Promise<T> {
    // The caches have only what carries our labels, so the API server is asked.
    const live = await this.#deps.kube.find(resource, keyOf(object), this.#options());
    if (live !== undefined && isForeign(live, this.#clusterName)) throw notOwnedError(resource, live);
    requireLeader(this.#deps);
    const applied = await this.#deps.kube.apply(resource, object, this.#options());
    this.#wrote(resource, applied);
    if (live === undefined || hasSameUserKeys(object.metadata, live.metadata)) return applied;
    // An apply removes only keys that no create or patch has set.
    const metadata = metadataPatch(object.metadata ?? {}, applied.metadata, live.metadata);
    if (metadata !== undefined) await this.patch(resource, applied, { metadata });
    return applied;
  }

  /** Sets the status. An object that is gone needs none. */
  async applyStatus<T extends KubeObject>(
    resource: Resource<T>,
    object: NoInfer<Partial<T>> & KubeObject,
  ): Promise<void> {
    requireLeader(this.#deps);
    try {
      this.#wrote(resource, await this.#deps.kube.applyStatus(resource, object, this.#options()));
    } catch (error) {
      if (RheaError.from(error).code !== "KUBE_NOT_FOUND") throw error;
    }
  }

  /** Changes some fields of an object as it was seen: KUBE_CONFLICT if it has changed since. */
  async patch<T extends KubeObject>(resource: Resource<T>, observed: NoInfer<T>, change: object): Promise<void> {
    requireLeader(this.#deps);
    const { resourceVersion } = observed.metadata ?? {};
    const { metadata, ...rest } = change as { readonly metadata?: object };
    const patch = { ...rest, metadata: { ...metadata, resourceVersion } };
    this.#wrote(resource, await this.#deps.kube.mergePatch(resource, keyOf(observed), patch, this.#options()));
  }

  /**
   * Deletes exactly the observed version. Does nothing if it is already terminating, unless `graceSeconds` shortens its
   * grace period.
   */
  async remove<T extends KubeObject>(
    resource: Resource<T>,
    observed: NoInfer<T>,
    graceSeconds?: number,
  ): Promise<Removal> {
    const { uid, resourceVersion, deletionTimestamp, deletionGracePeriodSeconds = 0 } = observed.metadata ?? {};
    const isTerminating = deletionTimestamp !== undefined;
    if (isTerminating && (graceSeconds === undefined || deletionGracePeriodSeconds <= graceSeconds))
      return "terminating";
    if (isForeign(observed, this.#clusterName)) throw notOwnedError(resource, observed);
    requireLeader(this.#deps);
    try {
      const outcome = await this.#deps.kube.delete(resource, keyOf(observed), {
        ...this.#options(),
        propagationPolicy: "Background",
        preconditions: { uid, resourceVersion },
        gracePeriodSeconds: graceSeconds,
      });
      if (outcome === "gone") this.#deps.expectations?.observeWrite(this.#key, resource, observed, "deleted");
      return outcome === "gone" ? "gone" : "terminating";
    } catch (error) {
      // The object has changed, for example a pod has started. The next reconcile decides again.
      if (RheaError.from(error).code !== "KUBE_CONFLICT") throw error;
      return "changed";
    }
  }

  /** Returns a writer that calls `other` for each write's timeout, which includes retries. */
  within(other: () => number): Writer {
    return new Writer(this.#deps, this.#key, this.#signal, other);
  }

  #options(): CallOptions {
    return { timeoutMs: this.#timeoutMs(), signal: this.#signal };
  }

  #wrote<T extends KubeObject>(resource: Resource<T>, result: T): void {
    if (result.metadata?.resourceVersion === undefined) return;
    this.#deps.expectations?.observeWrite(this.#key, resource, result, "written");
  }

  /**
   * Handles an object that exists but is not in the label-selected cache: restores its labels, or throws if it is
   * foreign.
   */
  async #adoptExisting<T extends KubeObject>(resource: Resource<T>, object: T): Promise<void> {
    const live = await this.#deps.kube.find(resource, keyOf(object), this.#options());
    if (live === undefined) return; // deleted meanwhile: the next reconcile creates it
    const labels = object.metadata?.labels ?? {};
    const hasLabels = Object.entries(labels).every(([name, value]) => live.metadata?.labels?.[name] === value);
    const owner = object.metadata?.ownerReferences?.[0]?.uid;
    const owners = live.metadata?.ownerReferences ?? [];
    const isOurs =
      owner === undefined
        ? !isForeignClaim(live, this.#clusterName)
        : owners.length === 0
          ? hasLabels
          : owners.some(({ uid }) => uid === owner);
    if (live.metadata?.deletionTimestamp !== undefined || (hasLabels && isOurs)) return;
    if (!isOurs) throw notOwnedError(resource, object);
    this.#wrote(
      resource,
      await this.#deps.kube.mergePatch(resource, keyOf(object), { metadata: { labels } }, this.#options()),
    );
  }
}

function notOwnedError<T extends KubeObject>({ kind }: Resource<T>, { metadata }: T): RheaError {
  const object = `${kind} ${metadata?.namespace ?? ""}/${metadata?.name ?? ""}`;
  return new RheaError(
    "OPERATION_REFUSED",
    `${object} already exists and does not belong to this cluster: delete or rename it`,
  );
}

/**
 * Runs an independent write, and returns its failure as a blocked entry. Throws only errors that abort the reconcile.
 */
export async function attempt(object: string, write: () => Promise<unknown>): Promise<readonly Blocked[]> {
  try {
    await write();
    return [];
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    if (abortsReconcile(thrown) || code === "INTERNAL") throw thrown;
    return [failedWrite(object, `${code}: ${message}`, code)];
  }
}

/** Whether further writes are pointless: leadership is lost, or the namespace is terminating. */
export function abortsReconcile(thrown: unknown): boolean {
  return RheaError.from(thrown).code === "CANCELLED" || isNamespaceTerminating(thrown);
}

/** Throws unless this operator holds the leader lease. Call it right before each write. */
export function requireLeader<T extends Pick<PlatformDeps, "isLeader">>(deps: T): T {
  if (deps.isLeader()) return deps;
  throw new RheaError("CANCELLED", "this operator is no longer the leader: the write was not made");
}
