/** Sends a command on several keys that is atomic, and therefore never divided. */
import type { CommandResult } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import { covers, type Route } from "../routing/route.js";
import { Operation, type OperationInit } from "../sending/operation.js";
import {
  commandResult,
  encodeCommand,
  setCommand,
  submit,
  type CommandBody,
  type CallContext,
} from "./call-context.js";

interface AtomicCall {
  readonly name: string;
  /** Latin-1; at least one. */
  readonly keys: readonly string[];
  readonly command: CommandBody;
  /** Repeating it is harmless, so stores need not keep its result for deduplication. */
  readonly isReadOnly?: boolean;
}

/**
 * An operation for the region of the highest key, whose leader coordinates the other regions. `command` is called once
 * the route is known.
 */
export function crossRegionOperation(
  ctx: CallContext,
  { name, keys, command, isReadOnly = false }: Omit<AtomicCall, "command"> & { readonly command: () => CommandBody },
  outcome: Pick<OperationInit, "resolve" | "reject">,
): Operation {
  const body = (): CommandBody => ({ ...command(), crossRegion: true });
  return new Operation({
    name,
    routeKey: keys.reduce((highest, key) => (key > highest ? key : highest)),
    isReadOnly,
    encode: (operation) => (isReadOnly ? setCommand(operation, body()) : encodeCommand(ctx, operation, body())),
    decode: commandResult,
    ...outcome,
  });
}

/**
 * For commands that are cheaper within one region. If the keys lie in several, the command becomes a transaction.
 *
 * The command is first submitted for one region. If it does not fit, the sender hands it back to `divide`.
 */
export function sendAtomic(
  ctx: CallContext,
  call: AtomicCall,
  options: CallOptions | undefined,
): Promise<CommandResult> {
  const { name, keys, command } = call;
  const fits = (route: Route | undefined): boolean => route !== undefined && keys.every((key) => covers(route, key));
  return new Promise((resolve, reject) => {
    const divide = (divided: Operation): void => {
      const next = crossRegionOperation(ctx, { ...call, command: () => command }, { resolve, reject });
      // An attempt from before a split may have been applied. With the same seq, the stores recognize the duplicate.
      next.identity = divided.identity;
      ctx.sender.resubmit(next, divided);
    };
    const operation = new Operation({
      name,
      routeKey: keys[0] ?? "",
      encode: (pending) => encodeCommand(ctx, pending, command),
      span: { fits, divide },
      decode: commandResult,
      resolve,
      reject,
    });
    submit(ctx, operation, options);
  });
}
