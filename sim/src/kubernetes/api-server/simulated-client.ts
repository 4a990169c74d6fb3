/**
 * The connection of one operator to the simulated API server: a KubeClient with delays and faults, which counts its
 * calls and dies with its process.
 */
import { RheaError, type Scheduler } from "@rhea/common";
import {
  RESOURCES,
  type CallOptions,
  type KubeClient,
  type KubeObject,
  type KubePage,
  type ListOptions,
  type ObjectKey,
  type Resource,
} from "@rhea/operator/kube";
import type { EventQueue, SimRandom } from "@rhea/testkit";
import type { ApiServer } from "./api-server.js";
import { pathOf, refusal, type AnyResource } from "./requests.js";
import { FAILURES, takesEffect, type ConnectionFaults, type Failure } from "./client-faults.js";
import type { Fields } from "./json.js";
import { compileSelector } from "./selectors.js";
import { simulatedWatch, type OpenWatch, type WatchEnd } from "./simulated-watch.js";

const DEFAULT_TIMEOUT_MS = 30_000;

/** One call, before it is made. */
export interface CallInfo {
  readonly verb: string;
  readonly resource: string;
  /** `namespace/name`; empty for lists and watches. */
  readonly path: string;
  readonly isWrite: boolean;
}

/** What a client is made with. */
export interface SimulatedClientOptions {
  readonly server: ApiServer;
  readonly queue: EventQueue;
  readonly random: SimRandom;
  /** The process that calls. */
  readonly process: { readonly scheduler: Scheduler; readonly isAlive: boolean };
  readonly faults: ConnectionFaults;
  readonly fieldManager: string;
  /**
   * Invoked for each call of a live process, unless its signal was already aborted; may kill the process there and
   * then. `stage`: before it is sent, or after the server has done it.
   */
  readonly onCall?: (call: CallInfo, stage: "before" | "after", outcome?: Error) => void;
}

/** A client and what chaos can do to it. */
export interface SimulatedClient extends KubeClient {
  /** Ends watches: of one kind, or all. */
  endWatches(how: WatchEnd, plural?: string): void;
  /** How many watches are silent and have not been given up yet. */
  silentWatches(): number;
  /** Calls by verb. */
  readonly calls: Map<string, number>;
}

/** Makes calls over one connection, each with its delays and faults, and counts them in `calls`. */
function createCaller({ queue, random, process, faults, onCall }: SimulatedClientOptions, calls: Map<string, number>) {
  const latency = (): number => random.between(...faults.latencyMs);
  const failureOf = (info: CallInfo): Failure | undefined => {
    if (faults.isPartitioned) return "broken";
    if (faults.failureRate > 0 && random.chance(faults.failureRate)) return random.pick(FAILURES);
    const mayConflict = faults.conflictRate > 0 && info.isWrite && info.verb !== "create";
    return mayConflict && random.chance(faults.conflictRate) ? "conflict" : undefined;
  };

  return <R>(info: CallInfo, given: CallOptions | undefined, act: () => R): Promise<R> => {
    const what = `${info.verb} ${info.resource} ${info.path}`;
    const cancelled = (): RheaError => new RheaError("CANCELLED", `${what}: given up`);
    calls.set(info.verb, (calls.get(info.verb) ?? 0) + 1);
    if (given?.signal?.aborted === true) return Promise.reject(cancelled());
    if (process.isAlive) onCall?.(info, "before");
    return new Promise<R>((resolve, reject) => {
      if (!process.isAlive) return; // a dead process sends and receives nothing
      const finish = (settle: () => void): void => {
        deadline.cancel();
        given?.signal?.removeEventListener("abort", onAbort);
        settle();
      };
      const respond = (delayMs: number, settle: () => void) =>
        process.scheduler.setTimer(delayMs, () => finish(settle));
      const deadline = respond(given?.timeoutMs ?? DEFAULT_TIMEOUT_MS, () => reject(failureError(what, "timeout")));
      const onAbort = (): void => finish(() => reject(cancelled()));
      given?.signal?.addEventListener("abort", onAbort);
      const failure = failureOf(info);
      const fail = (how: Failure): void => {
        if (how === "timeout" || how === "timeoutAfter") return;
        respond(how === "broken" ? random.between(10, 8_000) : latency(), () => reject(failureError(what, how)));
      };
      if (failure !== undefined && !takesEffect(failure)) {
        fail(failure);
        return;
      }
      queue.plan(latency(), () => {
        let settle: () => void;
        let outcome: Error | undefined;
        try {
          const result = act();
          settle = () => resolve(result);
        } catch (thrown) {
          const error = (outcome = thrown as Error);
          settle = () => reject(error);
        }
        if (process.isAlive) onCall?.(info, "after", outcome);
        if (failure === undefined) respond(latency(), settle);
        else fail(failure);
      });
    });
  };
}

type Caller = ReturnType<typeof createCaller>;

function infoOf(verb: string, { plural }: AnyResource, path: string, isWrite: boolean): CallInfo {
  return { verb, resource: plural, path, isWrite };
}

export function createSimulatedClient(options: SimulatedClientOptions): SimulatedClient {
  const { server, queue, random, process, faults } = options;
  const calls = new Map<string, number>();
  const open = new Set<OpenWatch>();
  const call = createCaller(options, calls);
  // Events wait while the process is paused, and end with it.
  const ownTime = {
    get nowMs() {
      return queue.nowMs;
    },
    plan: (delayMs: number, run: () => void) => process.scheduler.setTimer(delayMs, run),
  };
  const list = <T extends KubeObject>(resource: Resource<T>, given?: ListOptions): Promise<KubePage<T>> =>
    call(infoOf("list", resource, "", false), given, () => ({
      items: server.list(resource, compileSelector(given ?? {})),
      resourceVersion: String(server.version),
    }));

  return {
    ...writesOf(options, call),
    calls,
    endWatches(how, plural) {
      for (const watch of open) if (plural === undefined || watch.plural === plural) watch.end(how);
    },
    silentWatches: () => [...open].filter((watch) => watch.isSilent()).length,
    find: (resource, key, given) =>
      call(infoOf("get", resource, pathOf(key), false), given, () => server.find(resource, key)),
    list,
    async *watch(resource, given) {
      await call(infoOf("watch", resource, "", false), given, () => undefined);
      const delayMs = (plural: string) => random.between(...faults.latencyMs) + (faults.watchLagMs.get(plural) ?? 0);
      yield* simulatedWatch({ server, queue: ownTime, open, delayMs }, resource, given);
    },
    podLog: (key, given) => call(infoOf("log", RESOURCES.pods, pathOf(key), false), given, () => ""),
    close: () => undefined,
  };
}

function writesOf(
  { server, fieldManager }: SimulatedClientOptions,
  call: Caller,
): Pick<KubeClient, "create" | "apply" | "applyStatus" | "mergePatch" | "replace" | "delete"> {
  const write = (verb: string, resource: AnyResource, key: Partial<ObjectKey> | undefined): CallInfo =>
    infoOf(verb, resource, pathOf({ name: key?.name ?? "", namespace: key?.namespace ?? "" }), true);
  const as = { manager: fieldManager };
  return {
    create: (resource, object, given) =>
      call(write("create", resource, object.metadata), given, () =>
        given?.isDryRun === true ? server.dryRunCreate(resource, object) : server.create(resource, object, as),
      ),
    apply: (resource, object, given) =>
      call(write("apply", resource, object.metadata), given, () => server.apply(resource, object, as)),
    applyStatus: <T extends KubeObject>(resource: Resource<T>, object: KubeObject, given?: CallOptions) =>
      call(write("status", resource, object.metadata), given, () =>
        server.apply(resource, object as T, { ...as, subresource: "status" }),
      ),
    mergePatch: (resource, key, patch, given) =>
      call(write("patch", resource, key), given, () => server.patch(resource, key, patch as Fields, as)),
    replace: (resource, object, given) =>
      call(write("update", resource, object.metadata), given, () => server.replace(resource, object, as)),
    delete: (resource, key, given) =>
      call(write("delete", resource, key), given, () =>
        server.delete(resource, key, {
          manager: fieldManager,
          ...given?.preconditions,
          gracePeriodSeconds: given?.gracePeriodSeconds,
        }),
      ),
  };
}

function failureError(what: string, failure: Failure): Error {
  switch (failure) {
    case "conflict":
      return refusal(what, 409, "Conflict", "the object has been modified; apply your changes to the latest version");
    case "busy":
      return refusal(what, 429, "TooManyRequests", "too many requests", 1);
    case "error":
    case "errorAfter":
      return refusal(what, 500, "InternalError", "etcdserver: leader changed");
    case "broken":
    case "brokenAfter":
      return new RheaError("UNAVAILABLE", `${what}: the connection broke`);
    case "timeout":
    case "timeoutAfter":
      return new RheaError("DEADLINE_EXCEEDED", `${what}: no answer in time`);
  }
}
