/** Events of Kubernetes about what the operator does and what it holds back. */
import { API_VERSION, KIND } from "../../api/index.js";
import { defined } from "../../defined.js";
import { describeStep, type Action, type Blocked, type PdOperation } from "../../plan/index.js";
import type { EventInput } from "../../runtime/index.js";
import type { PlatformDeps } from "./deps.js";
import type { Pass } from "./reconcile-context.js";
import { withoutNumbers } from "./without-numbers.js";

/** A wait that is shorter is not worth an event. */
const TELL_AFTER_MS = 10_000;

/** An operator that has just started tells nothing that ended before this. */
const OLD_NEWS_MS = 60_000;

type Teller = Pick<Pass, "objects" | "memory"> & { readonly deps: Pick<PlatformDeps, "events" | "logger"> };

/** Records what was done, unless the pass before did the same. */
export function tellActions(pass: Teller, actions: readonly Action[]): void {
  const { deps, objects, memory } = pass;
  const now = new Set<string>();
  for (const action of actions) {
    const what = describeStep(action);
    now.add(what);
    if (memory.lastActions.has(what)) continue;
    const note = `${what}: ${action.reason} (${action.proof})`;
    const kind = `${action.kind[0]?.toUpperCase() ?? ""}${action.kind.slice(1)}`;
    deps.logger.log("info", note, { cluster: objects.key });
    record(pass, { type: "Normal", reason: kind, action: kind, note });
  }
  memory.lastActions = now;
}

/** Records what is held back, once it has been for a while: most waits are part of the way. */
export function tellBlocked(pass: Teller, blocked: readonly Blocked[], nowMs: number): void {
  const { deps, objects, memory } = pass;
  const held: typeof memory.held = new Map();
  for (const { object, reason } of blocked) {
    const shape = `${object}: ${withoutNumbers(reason)}`;
    const { sinceMs, isTold } = memory.held.get(shape) ?? { sinceMs: nowMs, isTold: false };
    const isDue = !isTold && nowMs - sinceMs >= TELL_AFTER_MS;
    held.set(shape, { sinceMs, isTold: isTold || isDue });
    if (!isDue) continue;
    const note = `${object}: ${reason}`;
    deps.logger.log("info", "held back", { cluster: objects.key, what: note });
    record(pass, { type: "Warning", reason: "Blocked", action: "Plan", note });
  }
  memory.held = held;
}

/** Records that PD replaces a replica because it is broken: damaged, or other than the rest. Once each; what was over long before is no news. */
export function tellRepairs(pass: Teller, operations: readonly PdOperation[]): void {
  const { deps, objects, memory } = pass;
  const repairs = operations.filter(({ kind }) => kind === "rebuild-peer");
  for (const { operationId, reason: note, finishedMsAgo } of repairs) {
    if (memory.repairs.has(operationId) || finishedMsAgo > OLD_NEWS_MS) continue;
    deps.logger.log("warn", note, { cluster: objects.key });
    record(pass, {
      type: "Warning",
      reason: "ReplicaBroken",
      action: "ReplaceReplica",
      note,
    });
  }
  memory.repairs = new Set(repairs.map(({ operationId }) => operationId));
}

function record({ deps, objects }: Teller, event: Omit<EventInput, "regarding">): void {
  const { name, namespace, uid, resourceVersion } = objects.object.metadata ?? {};
  // Objects from lists do not say what they are.
  const regarding = {
    apiVersion: API_VERSION,
    kind: KIND,
    metadata: defined({ name, namespace, uid, resourceVersion }),
  };
  deps.events.record({ ...event, regarding });
}
