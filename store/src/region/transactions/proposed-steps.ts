/**
 * The steps that a leader has accepted but not applied, from which it predicts the intents that a new command will
 * meet. A wrong prediction costs a raft round, because apply tests for intents again. Keys are Latin-1.
 */
import { toLatin1 } from "@rhea/common";
import { TxnStepKind, type Command, type TxnStep } from "@rhea/proto";
import { commandAccess, isBlocked, type Access, type IntentState } from "./conflicts.js";

interface Step extends Pick<TxnStep, "kind" | "id"> {
  readonly sharedKeys: Access["sharedKeys"];
}

export class ProposedSteps {
  readonly #byKey = new Map<string, Map<Command, Step>>();

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  add(command: Command): void {
    const { txn, entries } = command;
    if (txn === null || txn.kind === TxnStepKind.TXN_COMMIT) return;
    const { keys, sharedKeys } = commandAccess(command);
    const step = { kind: txn.kind, id: txn.id, sharedKeys };
    for (const key of txn.kind === TxnStepKind.TXN_PREPARE ? keys : entries.map((entry) => toLatin1(entry.key)))
      this.#byKey.set(key, (this.#byKey.get(key) ?? new Map<Command, Step>()).set(command, step));
  }

  delete(command: Command): void {
    for (const entry of command.entries) {
      const key = toLatin1(entry.key);
      const steps = this.#byKey.get(key);
      if (steps?.delete(command) === true && steps.size === 0) this.#byKey.delete(key);
    }
  }

  clear(): void {
    this.#byKey.clear();
  }

  /** Whether an intent or a record will block a command that is proposed now. */
  willBlock(state: IntentState, access: Access): boolean {
    if (this.isEmpty) return isBlocked(state, access);
    const { recordKey, ...rest } = access;
    const keys = new Set<string>();
    for (const key of access.keys) {
      const conflicts = ({ id, sharedKeys }: Step): boolean =>
        id !== access.preparing && !(sharedKeys?.has(key) === true && access.sharedKeys?.has(key) === true);
      if (this.#has(TxnStepKind.TXN_PREPARE, key, conflicts)) return true;
      const holder = state.intents.holders.get(key);
      if (!this.#has(TxnStepKind.TXN_RESOLVE, key, ({ id }) => id === holder)) keys.add(key);
    }
    const isForgotten = recordKey !== undefined && this.#has(TxnStepKind.TXN_FORGET, recordKey, () => true);
    return isBlocked(state, { ...(isForgotten ? rest : access), keys });
  }

  #has(kind: TxnStepKind, key: string, matches: (step: Step) => boolean): boolean {
    for (const step of this.#byKey.get(key)?.values() ?? []) if (step.kind === kind && matches(step)) return true;
    return false;
  }
}
