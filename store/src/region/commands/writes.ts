/**
 * What a command may write, as its rule declares it. Rules for values, protected keys, quotas and history all read this
 * declaration, so none of them needs to know the kinds of command.
 */
import { EMPTY_BYTES } from "@rhea/common";
import type { Command } from "@rhea/proto";

export type Write = { readonly key: Uint8Array } & (
  | { readonly kind: "put"; readonly value: Uint8Array }
  /** Only apply knows the value, as for an append or a procedure. */
  | { readonly kind: "compute" }
  | { readonly kind: "delete" }
  | { readonly kind: "deleteRange"; readonly endKey: Uint8Array }
  /** Extends the value's TTL. */
  | { readonly kind: "renew" }
  /** Applies a committed transaction's write, which its prepare has declared. */
  | { readonly kind: "resolve" }
  /** May create a lock or a sequence of this name. */
  | { readonly kind: "lock" | "sequence" }
);

export type Writes = (command: Command) => readonly Write[];

type Keyed = Pick<Command, "key">;

const NONE: readonly Write[] = [];

/** For a command that changes no value, and creates no lock or sequence for a client. */
export const writesNothing: Writes = () => NONE;

export const putOf = ({ key, value }: Pick<Command, "key" | "value">): Write => ({
  kind: "put",
  key,
  value: value ?? EMPTY_BYTES,
});
export const deleteOf = ({ key }: Keyed): Write => ({ kind: "delete", key });
export const computeOf = ({ key }: Keyed): Write => ({ kind: "compute", key });

/** Whether the write may take more space. */
export const mayStore = ({ kind }: Write): boolean =>
  kind === "put" || kind === "compute" || kind === "lock" || kind === "sequence";
