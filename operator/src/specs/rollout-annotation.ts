/** Persists the record of a cluster's rollout in an annotation of the stores' headless Service. */
import { createHash } from "node:crypto";
import { isMap } from "@rhea/resources";
import { defined } from "../defined.js";
import type { KubeObject } from "../kube/index.js";
import {
  COMPLETE,
  IMPAIRMENTS,
  type Component,
  type GatewayProgress,
  type Rollout,
  type RolloutState,
} from "../plan/index.js";
import type { PodSettings } from "./pod-settings.js";
import { compareRevision, parseRevision, readAnnotation, storedRevision } from "./revision.js";

const ROLLOUT_ANNOTATION = "rheakv.io/rollout";

type Fields = Readonly<Record<string, unknown>>;
type PerComponent<Value> = Readonly<Record<Component, Value>>;
/** The spec's settings. */
type Wanted = PerComponent<PodSettings> & { readonly gateway?: PodSettings | undefined };

/** Unset keys are left out, so that an operator which knows more of them does not repeat a failed rollout. */
export function revisionIdOf({ pd, store, gateway }: Wanted): string {
  const hashOf = (settings: PodSettings) => {
    const entries = Object.entries(settings).filter(([, value]) => value !== "");
    return createHash("sha256").update(JSON.stringify(entries.sort())).digest("hex").slice(0, 16);
  };
  return [pd, store, ...(gateway === undefined ? [] : [gateway])].map(hashOf).join("-");
}

/** It is always present, because an object is applied only if it lacks something. */
export function rolloutAnnotation(rollout: Rollout): Record<string, string> {
  const { state, final, gateways } = rollout;
  const revisions = { pd: final.pd && storedRevision(final.pd), store: final.store && storedRevision(final.store) };
  const stored =
    state.phase === "Complete"
      ? { state }
      : { ...rollout, final: revisions, gateways: gateways && { ...gateways, final: storedRevision(gateways.final) } };
  return { [ROLLOUT_ANNOTATION]: JSON.stringify(stored) };
}

/** Reads the record from the headless Services. What is damaged in it is left out. */
export function rolloutOf(services: PerComponent<KubeObject | undefined>, wanted: Wanted): Rollout {
  const read = (component: Component) => readAnnotation(services[component], ROLLOUT_ANNOTATION);
  const own = read("store");
  const stored = "state" in own ? own : migrate({ pd: read("pd"), store: own }, revisionIdOf(wanted));
  const finalOf = (component: Component) => {
    const revision = parseRevision(fieldsOf(stored["final"])[component]);
    return revision && compareRevision(revision, wanted[component]);
  };
  const { pd, store } = fieldsOf(stored["soakStartMs"]);
  const state = parseState(fieldsOf(stored["state"]));
  return {
    state,
    revision: withGatewayHash(textOf(stored["revision"]), revisionIdOf(wanted), state),
    final: defined({ pd: finalOf("pd"), store: finalOf("store") }),
    reached: mapValues(stored["reached"], (member) => {
      const { sinceMs, exits } = fieldsOf(member);
      return defined({ sinceMs: numberOf(sinceMs), exits: numberOf(exits) });
    }),
    moved: textsOf(stored["moved"]),
    baseline: mapValues(stored["baseline"], (list) => IMPAIRMENTS.filter((each) => textsOf(list).includes(each))),
    crashes: numberOf(stored["crashes"]) ?? 0,
    soakStartMs: defined({ pd: numberOf(pd), store: numberOf(store) }),
    ...defined({ gateways: wanted.gateway && parseGateways(fieldsOf(stored["gateways"]), wanted.gateway) }),
  };
}

/**
 * An id has no hash for the gateways if there were none, or release 0.6.0 wrote it. Neither is an edit, which would
 * repeat a soak, or try a failed change again. Nor can a change of the gateways alone mend a member's failure.
 */
function withGatewayHash(storedId: string, wantedId: string, state: RolloutState): string {
  const [pd, store, gateway] = storedId.split("-");
  const hasMemberFailed = "failure" in state && state.failure.component !== "gateway";
  const isSameForMembers = `${wantedId}-`.startsWith(`${pd}-${store}-`);
  return isSameForMembers && (gateway === undefined || hasMemberFailed) ? wantedId : storedId;
}

function parseGateways(stored: Fields, wanted: PodSettings): GatewayProgress | undefined {
  const { reached, sinceMs, soakStartMs } = stored;
  const final = parseRevision(stored["final"]);
  if (final === undefined) return undefined;
  return {
    final: compareRevision(final, wanted),
    reached: reached === "canary" || reached === "all" ? reached : "none",
    hasServed: stored["hasServed"] === true,
    exits: mapValues(stored["exits"], (count) => numberOf(count) ?? 0),
    crashes: numberOf(stored["crashes"]) ?? 0,
    baseline: IMPAIRMENTS.filter((each) => textsOf(stored["baseline"]).includes(each)),
    ...defined({ sinceMs: numberOf(sinceMs), soakStartMs: numberOf(soakStartMs) }),
  };
}

/** `Held` and `Soaking` are decided again in every plan, so only what keeps a held cluster Ready is read. */
function parseState({ phase, member: name, reason, replacing, untilMs, failure: failed }: Fields): RolloutState {
  const member = textOf(name);
  const { component, change, cause } = fieldsOf(failed);
  const failure = {
    component: component === "pd" || component === "gateway" ? component : "store",
    change: textOf(change),
    cause: textOf(cause),
  } as const;
  switch (phase) {
    case "Held":
    case "Soaking":
      return reason === "MaxUpdated" || reason === "Window"
        ? { phase: "Held", member, reason, ...defined({ untilMs: numberOf(untilMs) }) }
        : { phase: "Held", member, reason: "Blocked" };
    case "Updating":
      return { phase, member, ...(textsOf(replacing).length > 0 ? { replacing: textsOf(replacing) } : {}) };
    case "Undoable":
      return { phase, untilMs: numberOf(untilMs) ?? 0 };
    case "Undoing":
      return { phase, member, failure };
    case "Undone":
      return { phase, failure };
    default:
      return COMPLETE.state;
  }
}

/**
 * Converts the annotations of releases 0.4 and 0.5, which kept one on each Service, and no phase. A rollout that has
 * not failed begins again, with the members that already have the change.
 */
function migrate({ pd, store }: PerComponent<Fields>, wantedId: string): Fields {
  const finalOf = ({ interrupted, trial }: Fields) => fieldsOf(interrupted ?? trial)["previous"];
  const component = pd["failure"] === undefined ? "store" : "pd";
  const { message } = fieldsOf(pd["failure"] ?? store["failure"]);
  const [, change = "settings", cause = message] =
    /^the change of (.*?) is undone, because (.*)/s.exec(textOf(message)) ?? [];
  const members = { ...fieldsOf(fieldsOf(pd["trial"])["members"]), ...fieldsOf(fieldsOf(store["trial"])["members"]) };
  const [pdHash, storeHash] = wantedId.split("-");
  return {
    state: message === undefined ? {} : { phase: "Undone", failure: { component, change, cause } },
    revision: [textOf(pd["revision"]) || pdHash, textOf(store["revision"]) || storeHash].join("-"),
    final: { pd: finalOf(pd), store: finalOf(store) },
    moved: Object.keys(members).filter((name) => fieldsOf(members[name])["keepsChange"] === true),
    baseline: { ...fieldsOf(pd["baseline"]), ...fieldsOf(store["baseline"]) },
  };
}

const fieldsOf = (value: unknown): Fields => (isMap(value) ? value : {});
const numberOf = (value: unknown): number | undefined => (typeof value === "number" ? value : undefined);
const textOf = (value: unknown): string => (typeof value === "string" ? value : "");
const textsOf = (value: unknown): readonly string[] => (Array.isArray(value) ? value.map(textOf) : []);

function mapValues<Value>(stored: unknown, parse: (value: unknown) => Value): Record<string, Value> {
  return Object.fromEntries(Object.entries(fieldsOf(stored)).map(([key, value]) => [key, parse(value)]));
}
