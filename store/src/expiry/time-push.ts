/** Moves a region's applied stamp up to its leader's time, with an entry that does nothing else. */
import { Command, CommandKind } from "@rhea/proto";
import type { PendingCommand, ReplySink } from "../region/reply-sink.js";

const BYTES = Command.encode({ kind: CommandKind.CMD_NOOP }).finish();
const NOOP = Command.decode(BYTES);

interface Proposals {
  submit(pending: PendingCommand, epoch: undefined): void;
}

export class TimePush {
  readonly #proposals: Proposals;
  #underWay: Promise<void> | undefined;

  constructor(proposals: Proposals) {
    this.#proposals = proposals;
  }

  /** Resolves when a push is applied. Callers share the one under way, whose stamp may be older than the call. Rejects as a write does: NOT_LEADER, ... */
  run(): Promise<void> {
    return (this.#underWay ??= new Promise<void>((resolve, reject) => {
      const done = (): void => resolve();
      const sink: ReplySink = { command: done, read: done, error: (_id, error) => reject(error) };
      this.#proposals.submit({ id: 0, sink, command: NOOP, bytes: BYTES }, undefined);
    }).finally(() => (this.#underWay = undefined)));
  }
}
