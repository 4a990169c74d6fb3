/**
 * Runs the planner against a store: read, plan, commit.
 *
 * A change of the policy takes three steps: a commit after which the inventory names a manager and records a policy,
 * the change itself, and the commit of a new plan. So whichever step fails, a manager is left to finish or undo it. An
 * object writes its keys in the last step and a deleted object in the first, so that history records both.
 */
import { APPLIER_NAME_START, RheaError, bytesText, type Rng } from "@rhea/common";
import { areBasicRules } from "@rhea/common/value-rules";
import { FULL_RULES_LEVEL, asksForNothing, inventoryKey } from "@rhea/proto";
import { managerIn } from "./owners.js";
import { keysInvolved, planData, policyIntent } from "./plan.js";
import type { Applier, DataPlan, DesiredData, PlanInput } from "./plan.js";
import { NO_POLICY, describePolicyChanges, type Policy } from "./policy.js";
import { decodeInventory } from "./records.js";
import { refusal, type Refusal } from "./refusal.js";
import { RuleChecker } from "./rule-checker.js";
import type { DataStore, Transaction } from "./store.js";

const ATTEMPTS = 8;

interface SyncOptions {
  readonly store: DataStore;
  readonly applier: Applier;
  readonly rng: Rng;
  /** The object's own. By default, rules are checked without a pause. */
  readonly checker?: RuleChecker;
  /** A change is refused if it would make the keys under this prefix outgrow `bytes`. */
  readonly quota?: { readonly prefix: string; readonly bytes: number } | undefined;
  /**
   * Must return the newest desired state, not a cached one. It is called after the inventory is read, and the
   * transaction checks that inventory. So each commit carries a state that was read after the previous commit, and a
   * paused or deposed operator cannot bring back an older one.
   */
  readonly loadDesired: () => DesiredData | Refusal | Promise<DesiredData | Refusal>;
}

interface Prepared {
  readonly kind: "prepared";
  readonly input: PlanInput;
  readonly plan: DataPlan;
}

/** Plans without writing. */
export async function previewData(options: SyncOptions): Promise<DataPlan | Refusal> {
  const prepared = await prepare(options);
  return prepared.kind === "refused" ? prepared : prepared.plan;
}

/**
 * Plans and commits, again if a check fails. Returns the plan that took effect. After an error it is safe to call
 * again.
 */
export async function syncData(options: SyncOptions): Promise<DataPlan | Refusal> {
  let earlier: Partial<DataPlan> = {};
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const prepared = await prepare(options);
    if (prepared.kind === "refused") return prepared;
    const { input, plan } = prepared;
    const { policyChanges, changes } = plan;
    try {
      if (policyChanges.length === 0) {
        if (plan.transaction === undefined || (await commit(options, input, plan.transaction)))
          return { ...plan, ...earlier };
      } else if (await commit(options, input, policyIntent(input, plan))) {
        const refused = await setPolicy(options, plan.policy);
        if (refused !== undefined) return refused;
        earlier = { policyChanges, ...(input.desired.kind === "release" && { changes }) };
      }
    } catch (error) {
      return refusalFor(error, input.desired);
    }
  }
  throw new RheaError(
    "SERVER_BUSY",
    `RheaData ${options.applier.name}: ${ATTEMPTS} attempts conflicted with other writers: retry`,
  );
}

async function prepare(options: SyncOptions): Promise<Prepared | Refusal> {
  const { store, applier, rng, loadDesired, checker = new RuleChecker() } = options;
  const key = inventoryKey(applier);
  const inventory = (await store.read([key])).get(key);
  const desired = await loadDesired();
  if (desired.kind === "refused") return desired;
  try {
    // Keep the inventory of the first read: the commit must check the one from before `loadDesired`.
    const values = new Map(await store.read(keysInvolved(applier, desired, inventory))).set(key, inventory);
    const input = { applier, desired, values, limits: store.limits, salt: rng.bytes(16).toString("hex") };
    const plan = planData(input);
    if (plan.kind === "refused") return plan;
    // A declaration that is already applied has passed this check.
    const isNew = desired.kind === "apply" && plan.transaction !== undefined && !plan.isDrift;
    const refused = isNew ? await checker.refusalOf(applier.prefix, desired) : undefined;
    const policyChanges =
      refused ?? (await checkQuota(options, input, plan)) ?? (await findPolicyChanges(store, input, plan));
    return Array.isArray(policyChanges) ? { kind: "prepared", input, plan: { ...plan, policyChanges } } : policyChanges;
  } catch (error) {
    return refusalFor(error, desired);
  }
}

async function checkQuota(
  { store, quota }: SyncOptions,
  { values }: PlanInput,
  { transaction }: DataPlan,
): Promise<Refusal | undefined> {
  if (quota === undefined || transaction === undefined) return undefined;
  const sizeOf = (key: string, value?: Buffer) => (value === undefined ? 0 : Buffer.byteLength(key) + value.length);
  let growth = 0;
  for (const [key, value] of transaction.writes)
    if (key.startsWith(quota.prefix)) growth += sizeOf(key, value) - sizeOf(key, values.get(key));
  if (growth <= 0 || growth + ((await store.usage?.(quota.prefix)) ?? 0) <= quota.bytes) return undefined;
  // The usage is left out, because the status would be rewritten whenever it changes.
  return refusal(
    "QuotaExceeded",
    `with ${bytesText(growth)} more, the keys under ${quota.prefix} would exceed their quota of ${bytesText(quota.bytes)}: delete keys, or ask for a higher quota`,
  );
}

async function findPolicyChanges(
  { policies }: DataStore,
  { applier, desired, values }: PlanInput,
  { policy, transaction }: DataPlan,
): Promise<string[] | Refusal> {
  const { prefix, name } = applier;
  const recorded = decodeInventory(inventoryKey(applier), values.get(inventoryKey(applier)))?.policy;
  const isUnused = recorded === undefined && asksForNothing(policy);
  // A restore in place keeps policies but may take their records away, so even an object without one looks whenever
  // it writes.
  if (policies === undefined || (isUnused && transaction === undefined && desired.kind === "apply")) return [];
  try {
    return (await policies.has({ ...policy, prefix, name })) ? [] : describePolicyChanges(recorded, policy);
  } catch (error) {
    // Such an object needs no grant for its whole prefix.
    if (isUnused) return [];
    throw error;
  }
}

function commit({ store }: SyncOptions, { applier, desired }: PlanInput, transaction: Transaction): Promise<boolean> {
  const name = applier.namespace === undefined ? applier.name : `${applier.namespace}/${applier.name}`;
  const generation = desired.kind === "apply" && desired.generation > 0 ? `, generation ${desired.generation}` : "";
  return store.commit({ ...transaction, applier: APPLIER_NAME_START + name + generation });
}

async function setPolicy({ store, applier }: SyncOptions, policy: Policy): Promise<Refusal | undefined> {
  const { prefix, name } = applier;
  try {
    await store.policies?.set({ ...policy, prefix, name });
  } catch (error) {
    const { code, message } = RheaError.from(error);
    if (code !== "INVALID_ARGUMENT") throw error;
    // An older store calls newer rules invalid.
    const isEarly = !areBasicRules(policy.rules) && ((await store.policies?.featureLevel()) ?? 0) < FULL_RULES_LEVEL;
    if (!isEarly) return refusal("InvalidPolicy", message);
    const why = `these rules need feature level ${FULL_RULES_LEVEL}, and the former ones stay in force`;
    return refusal("UpgradeRequired", `${why}: upgrade all stores and PD members`);
  }
  // If the object was deleted while this process was paused, nobody else would remove the policy.
  if ((await managerIn(store, applier)) === "") await store.policies?.set({ ...NO_POLICY, prefix, name });
  return undefined;
}

/** Rethrows an error that a retry may mend. */
function refusalFor(error: unknown, desired: DesiredData): Refusal {
  const { code, message, details } = RheaError.from(error);
  if (code === "BATCH_TOO_LARGE" || code === "VALUE_TOO_LARGE") return refusal("TooLarge", message);
  if (code !== "POLICY_VIOLATION") throw error;
  if (desired.kind === "release" || !desired.entries.values().some(({ isSecret }) => isSecret))
    return refusal("RuleViolated", message);
  // The message can name the properties of a Secret's value.
  return refusal("RuleViolated", details.brokenRule ?? "a value breaks another's rule");
}
