/** Display names for protobuf enum values, as tools print them. */
import { PeerRole, StepKind, StoreState } from "@rhea/proto";

/** `rheactl` and the dashboard also compare these names, so renaming a protobuf enum value changes their decisions. */
function enumNames(numbers: Readonly<Record<string, number>>, prefix: string): ReadonlyMap<number, string> {
  return new Map(
    Object.entries(numbers).map(([name, number]) => [
      number,
      name.replace(prefix, "").toLowerCase().replaceAll("_", "-"),
    ]),
  );
}

const STORE_STATES = enumNames(StoreState, "STORE_");
const PEER_ROLES = enumNames(PeerRole, "");
const STEP_KINDS = enumNames(StepKind, "STEP_");

/** `up`, `disconnected`, `down`, `draining` or `tombstone`. */
export function storeStateName(state: number): string {
  return STORE_STATES.get(state) ?? `state-${state}`;
}

/** `voter`, `learner`, `incoming-voter` or `demoting-voter`. */
export function peerRoleName(role: number): string {
  return PEER_ROLES.get(role) ?? `role-${role}`;
}

/** `add-learner`, `promote`, `transfer-leader`, ... */
export function stepKindName(kind: number): string {
  return STEP_KINDS.get(kind) ?? `step-${kind}`;
}
