/** A command on several keys that is atomic, and therefore never divided. */
import type { CommandResult } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import { covers } from "../routing/route.js";
import { Operation } from "../sending/operation.js";
import { describeFailure } from "../sending/trail.js";
import { commandResult, sealCommand, submit, type CommandBody, type Kit } from "./kit.js";

interface AtomicCall {
  readonly name: string;
  /** Latin-1. */
  readonly keys: readonly string[];
  readonly command: CommandBody;
  /** What to do about keys in several regions. */
  readonly advice: string;
}

/** Rejects with INVALID_ARGUMENT unless one region has all the keys. */
export function inOneRegion(kit: Kit, call: AtomicCall, options: CallOptions | undefined): Promise<CommandResult> {
  const { name, keys, command, advice } = call;
  return new Promise((resolve, reject) => {
    const operation = new Operation({
      name,
      routeKey: keys[0] ?? "",
      seal: (sealed) => sealCommand(kit, sealed, command),
      span: {
        fits: (route) => keys.every((key) => covers(route, key)),
        divide: (divided) => {
          divided.identity?.session.end(divided.identity.seq);
          const why = `its keys lie in several regions, and it is atomic within one only; ${advice}`;
          reject(describeFailure(divided, "INVALID_ARGUMENT", why));
        },
      },
      decode: commandResult,
      resolve,
      reject,
    });
    submit(kit, operation, options);
  });
}
