import { stepKindName, type Operation } from "@rhea/client";
import { describeRebalancing, progressOf } from "@rhea/proto";
import type { Activity, OperationRow } from "../../api.js";
import type { CommandBuilder } from "../commands.js";
import type { Monitor, Snapshot } from "../monitor.js";

const MAX_BLOCKED_REGIONS = 10;
const MAX_EVENTS = 15;

function operationRow(operation: Operation, command: CommandBuilder): OperationRow {
  const { operationId, regionId, kind, origin, state, steps, currentStep } = operation;
  const isRunning = state === "running";
  const step = isRunning ? steps[currentStep] : undefined;
  return {
    operationId,
    regionId,
    kind,
    origin,
    state,
    step: step === undefined ? "" : `${currentStep + 1}/${steps.length} ${stepKindName(step.kind)}`,
    reason: [operation.reason, operation.message].filter((text) => text !== "").join("; "),
    ageMs: isRunning ? operation.ageMs : operation.finishedMsAgo,
    cancel: isRunning ? command("Cancel", "cancel-operation", operationId) : undefined,
  };
}

export function rebalancingOf({ operations, stores }: Snapshot): string | undefined {
  return describeRebalancing(
    operations.map(progressOf),
    stores.map(({ replicas }) => replicas),
  );
}

/**
 * What PD and the operator are doing, and what blocks them. The operator's part also works if PD has never responded.
 */
export function activityView(monitor: Monitor, command: CommandBuilder): Activity {
  const { operator } = monitor;
  const snapshot = monitor.snapshot();
  const { info, regions = [], operations = [] } = snapshot ?? {};
  const blocked = [
    ...(info?.config?.schedulingPaused === true ? [{ object: "PD", reason: "scheduling is paused" }] : []),
    ...(operator.status?.blocked ?? []),
    ...(monitor.stores.value?.stores ?? [])
      .filter(({ drainBlocked }) => drainBlocked !== "")
      .map(({ store, drainBlocked }) => ({ object: `Drain of ${store?.name ?? ""}`, reason: drainBlocked })),
    ...regions
      .filter(({ isolationProblem }) => isolationProblem !== "")
      .slice(0, MAX_BLOCKED_REGIONS)
      .map(({ regionId, isolationProblem }) => ({ object: `Region ${regionId}`, reason: isolationProblem })),
  ];
  return {
    operations: operations.map((operation) => operationRow(operation, command)),
    rebalancing: snapshot && rebalancingOf(snapshot),
    blocked,
    operator,
    ...monitor.recentEvents(MAX_EVENTS),
  };
}
