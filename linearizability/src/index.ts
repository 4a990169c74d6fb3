/**
 * history: records client operations and checks them for linearizability, like Porcupine or Knossos. Used by the
 * simulator, the end-to-end tests and `rheactl`. It knows nothing of regions or raft: a {@link Model} defines what
 * operations mean. A {@link Mix} is a random workload that runs on the clients, clock and randomness that it is given.
 */
export { createHistory } from "./record.js";
export type { History, Operation, Outcome } from "./record.js";
export { checkLinearizable } from "./linearizable.js";
export type { CheckLimits, Verdict } from "./linearizable.js";
export type { Model, Step } from "./model.js";
export { registerModel, runRegisterOp } from "./models/register.js";
export type { RegisterOp, RegisterResult } from "./models/register.js";
export { appendListModel } from "./models/append-list.js";
export type { AppendListOp, AppendListResult } from "./models/append-list.js";
export { sequenceModel } from "./models/sequence.js";
export type { SequenceOp, SequenceResult } from "./models/sequence.js";
export { rowModel } from "./models/row.js";
export type { Row, RowOp, RowResult } from "./models/row.js";
export { MIX_PROCEDURE } from "./mix/commands.js";
export { MIX_COMMANDS, Mix } from "./mix/mix.js";
export type { Called, MixCaller } from "./mix/mix.js";
export type { MixClient } from "./mix/client.js";
export { TRANSACTION_COMMANDS, TRANSACTION_PROCEDURE, TransactionWorkload } from "./transactions/workload.js";
export {
  RANGE_COMMANDS,
  SNAPSHOT_COMMANDS,
  VERSION_COMMANDS,
  type TransactionCommand,
} from "./transactions/workload.js";
export { KEY_HISTORY_LIMITS, KeyHistoryWorkload } from "./key-history/workload.js";
