/**
 * Decides what must be issued next: pure, from the Secrets as they are. All state is in the Secrets themselves, so an operator that is killed
 * between any two writes resumes from their state.
 *
 * A new authority comes in by three writes to the authority's Secret, each after every certificate Secret has followed the one before:
 *
 * | the authority's Secret holds | name | certificates are issued by | their ca.crt holds | continues |
 * |---|---|---|---|---|
 * | nothing, and no Secret trusts any CA | absent | nobody | - | `create`, at once |
 * | nothing, but Secrets trust a CA (it was deleted) | absent | nobody | as found | `distribute`: a new CA beside the one found, whose key is lost |
 * | ca | steady | ca | ca | `distribute`, when a new CA is wanted: by age, by annotation, the given CA is another, the key is gone |
 * | ca, next-ca | distributing | ca (if its key is there) | ca, next-ca | `activate`, once all ca.crt are so for `propagationMs`; next-ca is exchanged if another one is wanted meanwhile |
 * | ca, old-ca | replacing | ca | ca, old-ca | `drop`, once all are issued by ca for `overlapMs` (at least `propagationMs`) |
 * | ca, next-ca, old-ca | distributing | ca (if its key is there) | all three | `activate`, as above |
 * | what cannot be read or does not fit | damaged | nobody | as found | blocked |
 *
 * `activate` makes ca an old-ca and next-ca the ca; `drop` removes old-ca. So at every moment each certificate in use is signed by a CA that is
 * in everybody's file, also in those that kubelet has not refreshed yet. An authority that has expired is no reason to wait: nothing verifies.
 */
import type { Authority } from "./authority.js";
import { bundle, isSameAuthority, isSameBundle, readAuthority, readCertificates, readGiven } from "./authority.js";
import type { CertificateInput, CertificatePolicy } from "./input.js";
import { ANNOTATIONS, checkLeaf, type LeafAction } from "./leaf.js";

/** A write to the authority's Secret. */
export interface CaAction {
  readonly kind: "write-ca";
  readonly step: "create" | "distribute" | "activate" | "drop";
  readonly name: string;
  readonly reason: string;
  /** All of the Secret's data, but for what is to be made. */
  readonly data: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
  /** The authority to make, by the prefix of its keys in the data. */
  readonly make: "ca" | "next-ca" | undefined;
}

/** One write. */
export type CertificateAction = CaAction | LeafAction;

/** When the authority expires, and the first of the certificates; Unix milliseconds. Undefined where there is none. */
export interface Expiries {
  readonly caExpiresMs: number | undefined;
  readonly nextExpiryMs: number | undefined;
}

/** The writes to make now, and the state to report. */
export interface CertificatePlan extends Expiries {
  /** Independent of each other. Empty: nothing to do before `nextMs`. */
  readonly actions: readonly CertificateAction[];
  readonly phase: "absent" | "steady" | "distributing" | "replacing" | "damaged";
  /** Why something cannot be done, and what the user can do. */
  readonly blocked: string | undefined;
  /** When to plan again even if nothing changes. */
  readonly nextMs: number;
}

type Given =
  | { readonly kind: "none" }
  | { readonly kind: "usable"; readonly authority: Authority }
  | { readonly kind: "refused"; readonly reason: string };

/** The minimum requeue delay in ms, so that an overdue but blocked renewal does not spin. */
const LOOK_AGAIN_MS = 10_000;

/** Days or hours, for reasons. */
function formatDuration(ms: number): string {
  const hours = ms / 3_600_000;
  return Math.abs(hours) >= 48 ? `${(hours / 24).toFixed(0)} days` : `${hours.toFixed(1)} hours`;
}

function checkGiven({ given, givenError, nowMs }: CertificateInput): Given {
  if (given === undefined) return { kind: "none" };
  const authority = givenError ?? readGiven(given.content, nowMs);
  if (typeof authority !== "string") return { kind: "usable", authority };
  return { kind: "refused", reason: `Secret ${given.name} cannot be the CA: ${authority}` };
}

/** Never throws, whatever the Secrets contain. */
export function planCertificates(input: CertificateInput): CertificatePlan {
  const decided = decide(input);
  if (decided.actions.length > 0) return { ...decided, nextMs: input.nowMs };
  return { ...decided, nextMs: Math.max(decided.nextMs, input.nowMs + LOOK_AGAIN_MS) };
}

function decide(input: CertificateInput): CertificatePlan {
  const { nowMs, policy } = input;
  const given = checkGiven(input);
  const state = readAuthority(input.ca, given.kind === "usable" ? given.authority : undefined);
  const refusal = given.kind === "refused" ? given.reason : undefined;
  const idle = { actions: [], nextMs: Infinity, caExpiresMs: undefined, nextExpiryMs: undefined, blocked: refusal };
  if (state.kind === "damaged") {
    const reason = `Secret ${input.caName}: ${state.reason}: restore it, or delete it to get a new CA`;
    return { ...idle, phase: "damaged", blocked: reason };
  }
  if (state.kind === "absent")
    return { ...idle, phase: "absent", actions: given.kind === "refused" ? [] : [begin(input, given)] };

  const { active, next, old } = state;
  const phase = next !== undefined ? "distributing" : old.length > 0 ? "replacing" : "steady";
  const isDead = active.facts.notAfterMs <= nowMs;
  const trust = bundle(active.certificates, next?.certificates ?? [], old);
  const leaves = input.wanted.map((wanted) =>
    checkLeaf(wanted, input, active, bundle(trust, readable(wanted.alsoTrusts))),
  );
  const ends = leaves.flatMap(({ notAfterMs }) => notAfterMs ?? []);
  const nextExpiryMs = ends.length === 0 ? undefined : Math.min(...ends);
  const report = { phase, blocked: refusal, caExpiresMs: active.facts.notAfterMs, nextExpiryMs } as const;
  const wantsNew = reasonForNew(input, given, active, next, old);
  if (wantsNew !== undefined) {
    return { ...report, actions: [distribute(input, given, wantsNew)], nextMs: nowMs };
  }

  const writes = leaves.flatMap(({ action }) => (action === undefined ? [] : [action]));
  const since = Math.max(0, ...leaves.map(({ writtenMs }) => writtenMs ?? 0));
  const dueMs = Math.min(
    ...leaves.map((leaf) => leaf.dueMs),
    given.kind === "none" ? caDueMs(active, policy) : Infinity,
  );
  if (phase === "distributing") {
    const isKnown = leaves.every((leaf) => !leaf.exists || (leaf.trusts && leaf.writtenMs !== undefined));
    const readyMs = since + policy.propagationMs;
    // Activation discards the old key, so the next CA must be able to sign.
    const isDue = next?.keyPem !== undefined && isKnown && (isDead || readyMs <= nowMs);
    const awaited = isDue && !isDead ? awaitedBy(input, next) : undefined;
    if (isDue && awaited === undefined) return { ...report, actions: [activate(input)], nextMs: nowMs };
    return { ...report, blocked: refusal ?? awaited, actions: writes, nextMs: Math.min(readyMs, dueMs) };
  }
  if (phase === "replacing" && writes.length === 0) {
    const isFollowed = leaves.every((leaf) => leaf.isOfActive);
    const readyMs = since + Math.max(policy.overlapMs, policy.propagationMs);
    if (isFollowed && readyMs <= nowMs) return { ...report, actions: [drop(input)], nextMs: nowMs };
    return { ...report, actions: [], nextMs: isFollowed ? Math.min(readyMs, dueMs) : dueMs };
  }
  return { ...report, actions: writes, nextMs: dueMs };
}

function readable(pem: string | undefined): readonly string[] {
  const certificates = readCertificates(pem);
  return typeof certificates === "string" ? [] : certificates;
}

/** Says who would refuse the certificates of the next CA; undefined: nobody. */
function awaitedBy({ elsewhere = [] }: CertificateInput, next: Authority | undefined): string | undefined {
  const lacks = (trusted: readonly string[]) => !isSameBundle(trusted, bundle(trusted, next?.certificates ?? []));
  const missing = elsewhere.filter(({ pem }) => lacks(readable(pem))).map(({ who }) => who);
  if (missing.length === 0) return undefined;
  return `the new CA is used once it has reached ${missing.join(", ")}: check the mode and status there`;
}

/** When a generated CA is due for rotation. */
export function caDueMs({ facts }: Authority, policy: CertificatePolicy): number {
  return facts.notAfterMs - (facts.notAfterMs - facts.notBeforeMs) * policy.renewBeforeRatio;
}

function reasonForNew(
  input: CertificateInput,
  given: Given,
  active: Authority,
  next: Authority | undefined,
  old: readonly string[],
): string | undefined {
  if (given.kind === "refused") return undefined;
  if (given.kind === "usable") {
    if (isSameAuthority(given.authority, next ?? active)) return undefined;
    return `the given CA is ${given.authority.facts.subject}, not ${(next ?? active).facts.subject}`;
  }
  if (next !== undefined) return next.keyPem === undefined ? "the key of the next CA is gone" : undefined;
  if (active.keyPem === undefined) return `the key of ${active.facts.subject} is not here`;
  if (old.length > 0) return undefined; // one change at a time
  if (caDueMs(active, input.policy) <= input.nowMs) {
    return `${active.facts.subject} has ${formatDuration(active.facts.notAfterMs - input.nowMs)} left`;
  }
  const isAsked = input.rotateCa !== undefined && input.ca?.annotations[ANNOTATIONS.rotatedCa] !== input.rotateCa;
  return isAsked ? `annotation rheakv.io/rotate-ca is ${JSON.stringify(input.rotateCa)}` : undefined;
}

/** Remembers the request as fulfilled. */
function fulfilled({ ca, rotateCa }: CertificateInput): Readonly<Record<string, string>> {
  const value = rotateCa ?? ca?.annotations[ANNOTATIONS.rotatedCa];
  return value === undefined ? {} : { [ANNOTATIONS.rotatedCa]: value };
}

function begin(input: CertificateInput, given: Given): CaAction {
  const common = { kind: "write-ca", name: input.caName, annotations: fulfilled(input) } as const;
  // Another cluster's CA must never pass for one of this.
  const own = input.wanted.filter(({ alsoTrusts }) => alsoTrusts === undefined);
  const found = bundle(...own.map(({ name }) => readable(input.leaves.get(name)?.data["ca.crt"])));
  const [first, ...others] = found;
  if (first === undefined) return { ...common, step: "create", reason: "there is none", ...addNextCa("ca", given, {}) };
  const data = { "ca.crt": first, ...(others.length === 0 ? {} : { "old-ca.crt": others.join("") }) };
  const reason = `Secret ${input.caName} is gone, but certificates of its CA are in use`;
  return { ...common, step: "distribute", reason, ...addNextCa("next-ca", given, data) };
}

/** Adds a new CA to `data`: the user-provided one if any, or else one to generate. */
function addNextCa(as: "ca" | "next-ca", given: Given, data: CaAction["data"]): Pick<CaAction, "data" | "make"> {
  if (given.kind !== "usable") return { data, make: as };
  return { data: { ...data, [`${as}.crt`]: given.authority.certificates.join("") }, make: undefined };
}

function distribute(input: CertificateInput, given: Given, reason: string): CaAction {
  const { "next-ca.crt": _crt, "next-ca.key": _key, ...data } = input.ca?.data ?? {};
  const common = { kind: "write-ca", step: "distribute", name: input.caName, reason } as const;
  return { ...common, annotations: fulfilled(input), ...addNextCa("next-ca", given, data) };
}

function activate(input: CertificateInput): CaAction {
  const { data, annotations } = input.ca ?? { data: {}, annotations: {} };
  const { "ca.crt": crt = "", "next-ca.crt": nextCrt = "", "next-ca.key": nextKey, "old-ca.crt": old = "" } = data;
  return {
    kind: "write-ca",
    step: "activate",
    name: input.caName,
    reason: "every certificate's Secret holds both CAs",
    data: { "ca.crt": nextCrt, "old-ca.crt": old + crt, ...(nextKey === undefined ? {} : { "ca.key": nextKey }) },
    annotations,
    make: undefined,
  };
}

function drop(input: CertificateInput): CaAction {
  const { "old-ca.crt": _old, ...data } = input.ca?.data ?? {};
  const annotations = input.ca?.annotations ?? {};
  const reason = "every certificate is signed by the new CA";
  return { kind: "write-ca", step: "drop", name: input.caName, reason, data, annotations, make: undefined };
}
