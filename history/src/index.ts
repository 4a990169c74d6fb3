/**
 * history: records what clients asked and were told, and judges whether one copy of the data, changed by one operation at a time, could
 * have given these answers. Used by the simulator, the whole-system tests and `rheactl`. It knows nothing of regions or raft:
 * what an operation means is a {@link Model}. A {@link Mix} calls the clients that it is given, and has no clock or randomness of its own.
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
