/** The version of the client stream protocol. A store refuses any other, so raising it locks out existing clients. */
export const PROTOCOL_VERSION = 1;

/** In a store's refusal of a transaction's newer operation. Released clients and stores have this text. */
export const UNKNOWN_TXN_OPS = "is not a set of TxnOp";

/** The startup phases that take longer the more data a store has. Its /readyz names the current one. */
export const OPENING_PHASES = { open: "opening its data", check: "checking its data", recover: "recovering its log" };
