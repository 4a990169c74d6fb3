/** A command on several keys that is atomic, and therefore never divided. */
import { RheaError, fromLatin1 } from "@rhea/common";
import { ReadKind, type CommandResult } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import { covers, type Route } from "../routing/route.js";
import { Operation } from "../sending/operation.js";
import { describeFailure, withMaybeApplied } from "../sending/attempt-history.js";
import { commandResult, encodeCommand, submit, type CommandBody, type CallContext } from "./call-context.js";

interface AtomicCall {
  readonly name: string;
  /** Latin-1. */
  readonly keys: readonly string[];
  readonly command: CommandBody;
  /** What to do about keys in several regions. */
  readonly advice: string;
}

/** Rejects with INVALID_ARGUMENT unless one region has all the keys. */
export function inOneRegion(
  ctx: CallContext,
  call: AtomicCall,
  options: CallOptions | undefined,
): Promise<CommandResult> {
  const { name, keys, command, advice } = call;
  const fits = (route: Route | undefined): boolean => route !== undefined && keys.every((key) => covers(route, key));
  return new Promise((resolve, reject) => {
    const divide = (divided: Operation): void => {
      confirmRoute(ctx, divided)
        .then((route) => {
          const why = `its keys lie in several regions, and it is atomic within one only; ${advice}`;
          if (!fits(route)) throw describeFailure(divided, "INVALID_ARGUMENT", why);
          ctx.sender.resubmit(divided, divided);
        })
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

/** The cached route may predate a merge. A successful read confirms the current route. */
function confirmRoute(ctx: CallContext, parent: Operation): Promise<Route | undefined> {
  const { name, routeKey } = parent;
  const read = { kind: ReadKind.READ_CONTAINS_KEY, key: fromLatin1(routeKey) };
  return new Promise((resolve, reject) => {
    const decode = (_: unknown, { route }: Operation) => route;
    ctx.sender.resubmit(new Operation({ name, routeKey, read, decode, resolve, reject }), parent);
  });
}
