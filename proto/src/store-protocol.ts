/** The version of the client stream protocol. A store refuses any other, so raising it locks out existing clients. */
export const PROTOCOL_VERSION = 1;

/** The startup phases that take longer the more data a store has. Its /readyz names the current one. */
export const OPENING_PHASES = { open: "opening its data", check: "checking its data", recover: "recovering its log" };
