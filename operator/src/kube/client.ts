/**
 * A Kubernetes API client that passes JSON through unchanged. client-node's clients serialize through generated models,
 * which drop unknown fields: a newer or misspelt field of a user's podTemplate would vanish instead of reaching the API
 * server's strict validation.
 */
import { RheaError } from "@rhea/common";
import { callJson, callText, openStream, type Call, type CallContext, type KubeClientOptions } from "./call.js";
import type { KubeEndpoint } from "./endpoint.js";
import { connectionError, describeRequest, reasonOf } from "./http.js";
import { isGone, isKubeNotFound } from "./kube-error.js";
import { keyOf, type KubeObject, type ObjectKey } from "./objects.js";
import { RESOURCES, apiVersionOf, collectionPath, objectPath, type Resource } from "./resources.js";
import { parseEvent, splitLines, type WatchEvent } from "./watch-stream.js";

const DEFAULT_TIMEOUT_MS = 30_000;
const PAGE_SIZE = 500;
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;
const MAX_EVENT_BYTES = 8 * 1024 * 1024;
const METHODS = {
  get: "GET",
  list: "GET",
  watch: "GET",
  log: "GET",
  create: "POST",
  update: "PUT",
  apply: "PATCH",
  patch: "PATCH",
  delete: "DELETE",
};
type Verb = keyof typeof METHODS;

export interface CallOptions {
  /** Ends the call with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
  /** Milliseconds for the whole call, including retries; in a list, for each page. Default 30,000. */
  readonly timeoutMs?: number;
}

/** Which objects of a kind. */
export interface Selection {
  /** Default all namespaces. */
  readonly namespace?: string | undefined;
  readonly labelSelector?: string | undefined;
  readonly fieldSelector?: string | undefined;
}

export type ListOptions = CallOptions & Selection;

/** A page of a list, or the whole. */
export interface KubePage<T extends KubeObject> {
  readonly items: readonly T[];
  /** The version to watch from. The same for all pages of a list. */
  readonly resourceVersion: string;
}

export interface WatchOptions extends Selection {
  /** Events after this version. */
  readonly resourceVersion: string;
  /** Seconds after which the API server ends the watch. */
  readonly timeoutSeconds: number;
  /** Milliseconds without any event or bookmark after which the watch fails with DEADLINE_EXCEEDED. */
  readonly idleTimeoutMs: number;
  readonly signal?: AbortSignal;
}

interface CreateOptions extends CallOptions {
  /** Runs validation and admission, but stores nothing. */
  readonly isDryRun?: boolean;
  /** Unknown fields fail with KUBE_INVALID instead of being dropped. */
  readonly isStrict?: boolean;
}

export interface DeleteOptions extends CallOptions {
  readonly propagationPolicy?: "Background" | "Foreground" | "Orphan";
  /** Delete only this exact object, or this version of it; KUBE_CONFLICT otherwise. */
  readonly preconditions?: { readonly uid?: string | undefined; readonly resourceVersion?: string | undefined };
  readonly gracePeriodSeconds?: number | undefined;
}

/**
 * Reads and writes Kubernetes objects. Every call is bounded in time and size, and throws RheaError (index.ts has the
 * codes). Calls are retried until their timeout, but a create only if it is known to have had no effect. A failed watch
 * is left to its caller.
 */
export interface KubeClient {
  /** Returns an object, or undefined where there is none. */
  find<T extends KubeObject>(resource: Resource<T>, key: ObjectKey, options?: CallOptions): Promise<T | undefined>;
  /** Lists in pages. If the continue token expires, lists again without paging. */
  list<T extends KubeObject>(resource: Resource<T>, options?: ListOptions): Promise<KubePage<T>>;
  /**
   * Yields events until the API server ends the watch. Throws on a broken connection, an idle timeout, or a malformed
   * or ERROR event. The informer retries.
   */
  watch<T extends KubeObject>(resource: Resource<T>, options: WatchOptions): AsyncGenerator<WatchEvent<T>>;
  /** Creates an object. Throws ALREADY_EXISTS. */
  create<T extends KubeObject>(resource: Resource<T>, object: NoInfer<T>, options?: CreateOptions): Promise<T>;
  /**
   * Applies an object (server-side, by force): creates it or sets the fields given, and drops fields of this manager
   * that are no longer given.
   */
  apply<T extends KubeObject>(resource: Resource<T>, object: NoInfer<T>, options?: CallOptions): Promise<T>;
  /** Applies the status of an object: pass name, namespace and status. Throws KUBE_NOT_FOUND. */
  applyStatus<T extends KubeObject>(
    resource: Resource<T>,
    object: NoInfer<Partial<T>> & KubeObject,
    options?: CallOptions,
  ): Promise<T>;
  /**
   * Merges a patch (RFC 7386). With `metadata.resourceVersion` inside it fails with KUBE_CONFLICT if the object
   * changed.
   */
  mergePatch<T extends KubeObject>(
    resource: Resource<T>,
    key: ObjectKey,
    patch: object,
    options?: CallOptions & { readonly subresource?: "approval" | "status" },
  ): Promise<T>;
  /** Replaces an object; with a resource version in its metadata only that version (KUBE_CONFLICT). */
  replace<T extends KubeObject>(resource: Resource<T>, object: NoInfer<T>, options?: CallOptions): Promise<T>;
  /**
   * Deletes an object. `deleting`: it is still there, with finalizers or a grace period; `gone`: it is not, or never
   * was.
   */
  delete(resource: Resource<KubeObject>, key: ObjectKey, options?: DeleteOptions): Promise<"deleting" | "gone">;
  /** Returns the tail of a pod's log. `previous`: that of the previous container instance. */
  podLog(
    key: ObjectKey,
    options: CallOptions & {
      readonly tailLines: number;
      readonly previous: boolean;
      readonly container?: string | undefined;
    },
  ): Promise<string>;
  /** Closes keep-alive connections. Callers cancel their own calls. */
  close(): void;
}

/** Makes a client. Nothing is sent before the first call. */
export function createKubeClient(endpoint: KubeEndpoint, options: KubeClientOptions): KubeClient {
  const context: CallContext = { endpoint, maxResponseBytes: MAX_RESPONSE_BYTES, ...options };
  return {
    ...writes(context),
    find: async (resource, key, callOptions) =>
      unlessNotFound(objectCall(context, callOf("get", objectPath(resource, key), callOptions))),
    list: (resource, callOptions = {}) => list(context, resource, callOptions),
    watch: (resource, callOptions) => watch(context, resource, callOptions),
    podLog: (key, callOptions) =>
      callText(context, {
        ...callOf("log", objectPath(RESOURCES.pods, key, "log"), callOptions),
        accept: "*/*",
        query: {
          container: callOptions.container,
          tailLines: String(callOptions.tailLines),
          previous: callOptions.previous ? "true" : undefined,
        },
      }),
    close: () => endpoint.close(),
  };
}

function writes(
  context: CallContext,
): Pick<KubeClient, "create" | "apply" | "applyStatus" | "replace" | "mergePatch" | "delete"> {
  const { fieldManager } = context;
  const query = { fieldManager };
  const forceApply = { query: { fieldManager, force: "true" }, contentType: "application/apply-patch+yaml" };
  const write = async <T extends KubeObject>(
    verb: Verb,
    resource: Resource<T>,
    object: KubeObject,
    callOptions: CallOptions | undefined,
    overrides: Partial<Call>,
    subresource?: string,
  ): Promise<T> => {
    const key = keyOf(object);
    const path = verb === "create" ? collectionPath(resource, key.namespace) : objectPath(resource, key, subresource);
    const body = { ...object, apiVersion: apiVersionOf(resource), kind: resource.kind };
    return objectCall(context, { ...callOf(verb, path, callOptions), body, ...overrides });
  };
  return {
    create(resource, object, callOptions) {
      const dryRun = callOptions?.isDryRun === true ? "All" : undefined;
      const fieldValidation = callOptions?.isStrict === true ? "Strict" : undefined;
      return write("create", resource, object, callOptions, {
        query: { ...query, dryRun, fieldValidation },
        retry: "unapplied",
      });
    },
    apply: (resource, object, callOptions) => write("apply", resource, object, callOptions, forceApply),
    applyStatus: (resource, object, callOptions) => write("apply", resource, object, callOptions, forceApply, "status"),
    replace: (resource, object, callOptions) => write("update", resource, object, callOptions, { query }),
    async mergePatch(resource, key, body, callOptions) {
      const call = callOf("patch", objectPath(resource, key, callOptions?.subresource), callOptions);
      return objectCall(context, { ...call, query, body, contentType: "application/merge-patch+json" });
    },
    async delete(resource, key, callOptions = {}) {
      const { propagationPolicy, preconditions, gracePeriodSeconds } = callOptions;
      const body = { apiVersion: "v1", kind: "DeleteOptions", propagationPolicy, preconditions, gracePeriodSeconds };
      const call = { ...callOf("delete", objectPath(resource, key), callOptions), body };
      const left = await unlessNotFound(objectCall(context, call));
      return left === undefined || left.kind === "Status" ? "gone" : "deleting";
    },
  };
}

async function list<T extends KubeObject>(
  context: CallContext,
  resource: Resource<T>,
  callOptions: ListOptions,
): Promise<KubePage<T>> {
  const { namespace, labelSelector, fieldSelector } = callOptions;
  const read = async (query: Call["query"]) => {
    const call = callOf("list", collectionPath(resource, namespace), callOptions);
    return parsePage(
      await callJson(context, { ...call, query: { labelSelector, fieldSelector, ...query } }),
      resource,
      call,
    );
  };
  const limit = String(PAGE_SIZE);
  let page = await read({ limit });
  const items = [...page.items];
  try {
    while (page.next !== "") {
      page = await read({ limit, continue: page.next });
      items.push(...page.items);
    }
  } catch (error) {
    if (!isGone(error)) throw error;
    return read({});
  }
  return { items, resourceVersion: page.resourceVersion };
}

async function* watch<T extends KubeObject>(
  context: CallContext,
  resource: Resource<T>,
  callOptions: WatchOptions,
): AsyncGenerator<WatchEvent<T>> {
  const { namespace, labelSelector, fieldSelector, resourceVersion, idleTimeoutMs } = callOptions;
  const timeoutSeconds = String(callOptions.timeoutSeconds);
  const { response, request, scope } = await openStream(context, {
    ...callOf("watch", collectionPath(resource, namespace), { signal: callOptions.signal }),
    retry: "none",
    query: {
      watch: "true",
      allowWatchBookmarks: "true",
      resourceVersion,
      timeoutSeconds,
      labelSelector,
      fieldSelector,
    },
  });
  const what = describeRequest(request);
  const idleMessage = `${what}: the watch was silent for ${idleTimeoutMs} ms and was closed`;
  const rearm = () =>
    context.scheduler.setTimer(idleTimeoutMs, () => scope.abort(new RheaError("DEADLINE_EXCEEDED", idleMessage)));
  let watchdog = rearm();
  try {
    for await (const line of splitLines(response as AsyncIterable<Uint8Array>, MAX_EVENT_BYTES, what)) {
      watchdog.cancel();
      yield parseEvent<T>(line, what);
      watchdog = rearm();
    }
  } catch (error) {
    if (scope.signal.aborted) throw reasonOf(scope.signal);
    throw error instanceof RheaError ? error : connectionError(request, error as NodeJS.ErrnoException);
  } finally {
    watchdog.cancel();
    scope.close();
    response.destroy();
  }
}

function callOf(verb: Verb, path: string, callOptions: CallOptions = {}): Call {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = callOptions;
  return { verb, method: METHODS[verb], path, retry: "all", timeoutMs, signal };
}

async function objectCall<T extends KubeObject>(context: CallContext, call: Call): Promise<T> {
  const value = await callJson(context, call);
  if (isObject(value)) return value as T;
  throw new RheaError("KUBE_API", `${call.method} ${call.path}: the response is not an object`);
}

async function unlessNotFound<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if (isKubeNotFound(error)) return undefined;
    throw error;
  }
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Checks a list. Its items carry neither version nor kind for built-in kinds, so both are put back. */
function parsePage<T extends KubeObject>(
  value: unknown,
  resource: Resource<T>,
  call: Call,
): KubePage<T> & { readonly next: string } {
  const metadata = isObject(value) && isObject(value["metadata"]) ? value["metadata"] : {};
  // Go writes an empty list as null.
  const items = isObject(value) ? (value["items"] ?? []) : undefined;
  const resourceVersion = metadata["resourceVersion"];
  if (!Array.isArray(items) || typeof resourceVersion !== "string") {
    throw new RheaError("KUBE_API", `${call.method} ${call.path}: the response is not a list`);
  }
  const next = metadata["continue"];
  const typed = items.map((item: T) => {
    if (typeof item.metadata?.name !== "string") {
      throw new RheaError("KUBE_API", `${call.method} ${call.path}: an item without a name`);
    }
    return { ...item, apiVersion: apiVersionOf(resource), kind: resource.kind };
  });
  return { items: typed, resourceVersion, next: typeof next === "string" ? next : "" };
}
