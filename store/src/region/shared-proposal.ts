/**
 * Proposes an internal command on behalf of readers. Concurrent callers share the proposal in flight (singleflight).
 */
import { Command, type CommandInit } from "@rhea/proto";
import type { PendingCommand, ReplySink } from "./reply-sink.js";

interface Proposals {
  submit(pending: PendingCommand, epoch: undefined): void;
}

export class SharedProposal {
  readonly #proposals: Proposals;
  #inFlight: Promise<void> | undefined;

  constructor(proposals: Proposals) {
    this.#proposals = proposals;
  }

  /**
   * Resolves when a command is applied: this one, or one that was proposed before the call. Rejects as a write does:
   * NOT_LEADER, ...
   */
  run(command: CommandInit): Promise<void> {
    return (this.#inFlight ??= new Promise<void>((resolve, reject) => {
      const bytes = Command.encode(command).finish();
      const done = (): void => resolve();
      const sink: ReplySink = { command: done, read: done, error: (_id, error) => reject(error) };
      this.#proposals.submit({ id: 0, sink, command: Command.decode(bytes), bytes }, undefined);
    }).finally(() => (this.#inFlight = undefined)));
  }
}
