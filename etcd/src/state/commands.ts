/**
 * The commands of a keyspace's log. A number is never reused, and what a command does changes only with a feature
 * level.
 */
import { RheaError } from "@rhea/common";
import { KeyspaceCommand } from "@rhea/proto";
import { AlarmAction, AlarmRequest, DeleteRangeRequest, PutRequest } from "@rhea/proto/etcd";
import { EtcdError, decode } from "../status.js";
import type { Work } from "../work.js";
import * as auth from "./auth-commands.js";
import type { ApplyContext, Command } from "./command.js";
import { compact, sweep } from "./compaction.js";
import type { KeyspaceState } from "./keyspace-state.js";
import { expireLease, grantLease, renewLease, revokeLease } from "./lease-commands.js";
import { manage } from "./manage.js";
import { deleteOperation, putOperation, readTransaction, type Operation } from "./requests.js";
import { sampleRevision } from "./revision-samples.js";
import { Authorizer } from "./authorizer.js";
import { beginRun, execute, prefetchOperands } from "./transaction.js";

const readPut = (request: Uint8Array): Operation => putOperation(decode(PutRequest, request));

const writing = (read: (request: Uint8Array) => Operation) =>
  function* ({ state, caller, request, featureLevel, reply, waitForRows }: ApplyContext): Work<void> {
    const run = beginRun(state, new Authorizer(state, caller), featureLevel);
    const operation = read(request);
    const loading = prefetchOperands(state, operation, "high");
    if (loading !== undefined) yield* waitForRows(loading);
    yield* execute(run, operation, reply);
  };

function setAlarm({ state, caller, request }: ApplyContext): void {
  new Authorizer(state, caller).requireRoot();
  state.update({ isOutOfSpace: decode(AlarmRequest, request).action === AlarmAction.ACTIVATE, isAlarmManual: false });
}

function raiseManualAlarm({ state, caller }: ApplyContext): void {
  new Authorizer(state, caller).requireRoot();
  state.update({ isOutOfSpace: true, isAlarmManual: true });
}

/** The number and the effect of each. */
export const COMMANDS = {
  put: [1, writing(readPut)],
  deleteRange: [2, writing((request) => deleteOperation(decode(DeleteRangeRequest, request)))],
  txn: [3, writing((request) => readTransaction(request))],
  compact: [4, compact],
  sweep: [5, sweep],
  setAlarm: [6, setAlarm],
  manage: [7, manage],
  raiseManualAlarm: [8, raiseManualAlarm],
  sampleRevision: [9, sampleRevision],
  grantLease: [10, grantLease],
  renewLease: [11, renewLease],
  revokeLease: [12, revokeLease],
  expireLease: [13, expireLease],
  enableAuth: [20, auth.enableAuth],
  disableAuth: [21, auth.disableAuth],
  addUser: [22, auth.addUser],
  deleteUser: [23, auth.deleteUser],
  changePassword: [24, auth.changePassword],
  grantRole: [25, auth.grantRole],
  revokeRole: [26, auth.revokeRole],
  addRole: [27, auth.addRole],
  deleteRole: [28, auth.deleteRole],
  grantPermission: [29, auth.grantPermission],
  revokePermission: [30, auth.revokePermission],
  addBcryptHash: [31, auth.addBcryptHash],
} as const satisfies Record<string, readonly [number, Command]>;

export type Action = keyof typeof COMMANDS;

const BY_NUMBER = new Map<number, Command>(Object.values<readonly [number, Command]>(COMMANDS));

export const numberOf = (action: Action): number => COMMANDS[action][0];

/** {@link prefetchOperands} for a command that will be applied soon. */
export function prefetchCommand(state: KeyspaceState, command: Uint8Array): Promise<void> | undefined {
  const { action, request } = KeyspaceCommand.decode(command);
  if (action !== numberOf("txn") && action !== numberOf("put")) return undefined;
  try {
    return prefetchOperands(state, action === numberOf("txn") ? readTransaction(request) : readPut(request), "high");
  } catch (error) {
    // Applying the command reports the error.
    if (error instanceof EtcdError) return undefined;
    throw error;
  }
}

/** Throws VERSION_UNSUPPORTED for a number that this build does not know: a replica must not guess. */
export function* applyCommand(action: number, context: ApplyContext): Work<void> {
  const command = BY_NUMBER.get(action);
  if (command === undefined)
    throw new RheaError("VERSION_UNSUPPORTED", `a keyspace's command ${action} is not known to this store; upgrade it`);
  const work = command(context) as Work<void> | undefined;
  if (work !== undefined) yield* work;
}
