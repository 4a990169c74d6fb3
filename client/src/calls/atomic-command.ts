/** Sends a command on several keys that is atomic, and therefore never divided. */
import { RheaError } from "@rhea/common";
import { TRANSACTIONS_LEVEL, type CommandResult, type KvResult } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import { covers, type Route } from "../routing/route.js";
import { Operation, type OperationInit } from "../sending/operation.js";
import { describeFailure, withMaybeApplied } from "../sending/attempt-history.js";
import {
  commandResult,
  encodeCommand,
  setCommand,
  submit,
  type CommandBody,
  type CallContext,
} from "./call-context.js";
import { featureLevelProbe } from "./older-stores.js";

interface AtomicCall {
  readonly name: string;
  /** Latin-1; at least one. */
  readonly keys: readonly string[];
  readonly command: CommandBody;
  /** Repeating it is harmless, so stores need not keep its result for deduplication. */
  readonly isReadOnly?: boolean;
}

/** The clients whose cluster is known to support transactions. A feature level never falls. */
const withTransactions = new WeakSet<CallContext>();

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
 * For commands that older clusters run within one region. If the keys lie in several, the command becomes a
 * transaction; below feature level 8 it is rejected with INVALID_ARGUMENT and `advice`.
 *
 * The command is first submitted for one region. If it does not fit, the sender hands it back to `divide`, which must
 * resubmit it or release its sequence number (seq).
 */
export function sendAtomic(
  ctx: CallContext,
  call: AtomicCall & { readonly advice: string },
  options: CallOptions | undefined,
): Promise<CommandResult> {
  const { name, keys, command, advice } = call;
  const fits = (route: Route | undefined): boolean => route !== undefined && keys.every((key) => covers(route, key));
  return new Promise((resolve, reject) => {
    const nextAttempt = async (previous: Operation): Promise<Operation> => {
      if (!withTransactions.has(ctx) && fits(await probe(ctx, previous))) return previous;
      if (!withTransactions.has(ctx)) {
        const why = `its keys lie in several regions, and below feature level ${TRANSACTIONS_LEVEL} it is atomic within one only; ${advice}`;
        throw describeFailure(previous, "INVALID_ARGUMENT", why);
      }
      const next = crossRegionOperation(ctx, { ...call, command: () => command }, { resolve, reject });
      // An attempt from before a split may have been applied. With the same seq, the stores recognize the duplicate.
      next.identity = previous.identity;
      return next;
    };
    const divide = (divided: Operation): void => {
      nextAttempt(divided)
        .then((next) => ctx.sender.resubmit(next, divided))
        .catch((error: unknown) => {
          divided.identity?.session.end(divided.identity.seq);
          reject(withMaybeApplied(RheaError.from(error), divided));
        });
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

/** Learns the feature level, and returns the current route: the cached one may predate a merge. */
function probe(ctx: CallContext, parent: Operation): Promise<Route | undefined> {
  const request = { name: parent.name, ...featureLevelProbe(parent.routeKey) };
  return new Promise((resolve, reject) => {
    const decode = (result: KvResult, { route }: Operation) => {
      if ((result.read?.featureLevel ?? 0) >= TRANSACTIONS_LEVEL) withTransactions.add(ctx);
      return route;
    };
    ctx.sender.resubmit(new Operation({ ...request, decode, resolve, reject }), parent);
  });
}
