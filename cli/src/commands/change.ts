/**
 * Commands that change regions and stores through PD: split, merge, transfer-leader, add-peer, remove-peer, drain, ...
 * PD carries out an operation on its own, so it continues if the command stops waiting. One that is still running at
 * the timeout fails the command.
 */
import { RheaError } from "@rhea/common";
import { storeStateName, type Operation, type OperationRequest, type StoreInfo } from "@rhea/client";
import { OPERATION_HEADERS, operationJson, operationRow } from "./cluster.js";
import { print, optionalNumber, wholeNumber, type CommandContext } from "./context.js";
import { waitUntilDrained } from "./drain-wait.js";
import { storeIdOf } from "./resolve-store.js";

const POLL_MS = 100;
/** PD refuses more than `MAX_SPLIT_CHILDREN`. */
const KEYS_PER_SPLIT = 16;

/** `--no-wait` of operations. */
export interface WaitOptions {
  readonly wait?: boolean;
}

/** Asks for an operation and waits until it has ended, at most the command's timeout. */
async function runOperation(context: CommandContext, request: OperationRequest, options: WaitOptions): Promise<void> {
  const admin = await context.admin();
  const { cli, timeoutMs } = context;
  const deadlineMs = cli.now() + timeoutMs;
  const response = await admin.addOperation({ ...request, origin: "user", reason: `rheactl ${request.kind}` });
  let operation: Operation | undefined = response.operation ?? undefined;
  if (operation === undefined) {
    await print(context, { alreadyDone: response.alreadyDone }, ["STATE"], [["already done"]]);
    return;
  }
  const { operationId } = operation;
  while (options.wait !== false && operation?.state === "running" && cli.now() < deadlineMs) {
    await cli.sleep(POLL_MS);
    [operation] = await admin.operations({ operationId, includeFinished: true });
  }
  if (operation === undefined) {
    throw new RheaError("NOT_FOUND", `operation ${operationId}: PD no longer has a record of it, see rheactl regions`);
  }
  await print(context, operationJson(operation), OPERATION_HEADERS, [operationRow(operation)]);
  if (operation.state !== "running" && operation.state !== "succeeded") {
    throw new RheaError("OPERATION_REFUSED", `operation ${operationId} ended ${operation.state}: ${operation.message}`);
  }
  if (operation.state === "running" && options.wait !== false) {
    throw new RheaError(
      "DEADLINE_EXCEEDED",
      `operation ${operationId} is still running, and goes on: see rheactl operations, or raise --timeout`,
    );
  }
}

/** `split REGION [--key KEY]...`; without a region those that hold the keys, one operation after the other. */
export async function split(
  context: CommandContext,
  region: string | undefined,
  options: WaitOptions & { readonly key?: readonly string[] },
): Promise<void> {
  if (region !== undefined)
    return runOperation(
      context,
      { kind: "split", regionId: wholeNumber(region, "region"), splitKey: options.key },
      options,
    );
  if (options.key === undefined) throw new RheaError("INVALID_ARGUMENT", "split: specify a region or --key");
  const admin = await context.admin();
  const left = [...new Set(options.key)].map((key) => Buffer.from(key)).sort((a, b) => a.compare(b));
  // Split from the highest key down. The parent keeps the lower keys, so no split has to wait for a new region's first
  // report to PD.
  for (let last = left.at(-1); last !== undefined; last = left.at(-1)) {
    const found = (await admin.regions({ startKey: last, limit: 1 })).routes[0]?.region;
    if (!found || last.compare(found.startKey) < 0)
      throw new RheaError("NOT_FOUND", `key ${JSON.stringify(String(last))}: no region holds it`);
    const first = left.findIndex((key) => key.compare(found.startKey) >= 0);
    const splitKey = left.splice(Math.max(first, left.length - KEYS_PER_SPLIT));
    await runOperation(context, { kind: "split", regionId: found.regionId, splitKey }, left.length > 0 ? {} : options);
  }
}

/** `merge REGION [INTO]`; without INTO, PD chooses the neighbour. */
export async function merge(
  context: CommandContext,
  region: string,
  into: string | undefined,
  options: WaitOptions,
): Promise<void> {
  const regionId = wholeNumber(region, "region");
  await runOperation(context, { kind: "merge", regionId, targetRegionId: optionalNumber(into, "into") }, options);
}

/** `transfer-leader REGION STORE` and `add-peer REGION STORE [--learner]`. */
export function onStore(kind: "transfer-leader" | "add-peer") {
  return async (
    context: CommandContext,
    region: string,
    store: string,
    options: WaitOptions & { readonly learner?: boolean },
  ): Promise<void> => {
    const where = { regionId: wholeNumber(region, "region"), storeId: await storeIdOf(context, store) };
    await runOperation(context, { kind: options.learner === true ? "add-learner" : kind, ...where }, options);
  };
}

/** `remove-peer REGION STORE`, or `--peer`. */
export async function removePeer(
  context: CommandContext,
  region: string,
  store: string | undefined,
  options: WaitOptions & { readonly peer?: string },
): Promise<void> {
  if ((store === undefined) === (options.peer === undefined)) {
    throw new RheaError("INVALID_ARGUMENT", "remove-peer: specify either a store or --peer");
  }
  const request: OperationRequest = {
    kind: "remove-peer",
    regionId: wholeNumber(region, "region"),
    storeId: store === undefined ? undefined : await storeIdOf(context, store),
    peerId: optionalNumber(options.peer, "--peer"),
  };
  await runOperation(context, request, options);
}

async function printStore(context: CommandContext, info: StoreInfo): Promise<void> {
  const state = storeStateName(info.store?.state ?? 0);
  const storeId = info.store?.storeId ?? 0;
  const json = {
    storeId,
    state,
    regionCount: info.regionCount,
    drainedRatio: info.drainedRatio,
    drainBlocked: info.drainBlocked,
  };
  await print(
    context,
    json,
    ["ID", "STATE", "REGIONS", "BLOCKED"],
    [[storeId, state, info.regionCount, info.drainBlocked]],
  );
}

/** `drain STORE`: moves all regions off it, however long that takes. */
export async function drain(context: CommandContext, store: string, options: WaitOptions): Promise<void> {
  const storeId = await storeIdOf(context, store);
  const begun = await (await context.admin()).drainStore(storeId, { origin: "user" });
  await printStore(context, options.wait === false ? begun : await waitUntilDrained(context, storeId));
}

export async function cancelDrain(context: CommandContext, store: string): Promise<void> {
  const storeId = await storeIdOf(context, store);
  await printStore(context, await (await context.admin()).cancelDrain(storeId, { origin: "user" }));
}

export async function cancelOperation(context: CommandContext, id: string): Promise<void> {
  const operationId = wholeNumber(id, "operation");
  const operation = await (await context.admin()).cancelOperation(operationId, { origin: "user" });
  if (operation === null) throw new RheaError("NOT_FOUND", `operation ${operationId}: PD does not know it`);
  await print(context, operationJson(operation), OPERATION_HEADERS, [operationRow(operation)]);
  if (operation.state === "succeeded")
    throw new RheaError("OPERATION_REFUSED", `operation ${operationId} had already succeeded, so it was not cancelled`);
}
