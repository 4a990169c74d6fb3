/**
 * Joins a resent command to its running attempt, so that it keeps its place and does not wait for its own intents.
 *
 * A resend has the same user, client ID, sequence number and bytes. Joining only saves work: the session table still
 * deduplicates a resend that arrives after the response, or at another store.
 */
import { toLatin1 } from "@rhea/common";
import type { PendingCommand, ReplySink } from "../region/reply-sink.js";

export class RunningCommands {
  /** The first request, and then its resends. */
  readonly #requests = new Map<string, [PendingCommand, ...PendingCommand[]]>();

  /**
   * Returns the command to run, whose response goes to its resends too, or undefined for such a resend. `scope`: only
   * requests with the same one are joined.
   */
  join(scope: string, pending: PendingCommand): PendingCommand | undefined {
    const { command, user = 0 } = pending;
    if (command.clientId.length === 0) return pending;
    const name = `${scope} ${user} ${command.seq} ${toLatin1(command.clientId)}`;
    const running = this.#requests.get(name);
    if (running !== undefined) {
      if (Buffer.compare(running[0].bytes, pending.bytes) !== 0) return pending;
      running.push(pending);
      return undefined;
    }
    const requests: [PendingCommand] = [pending];
    this.#requests.set(name, requests);
    const respond = (send: (request: PendingCommand) => void): void => {
      this.#requests.delete(name);
      for (const request of requests) send(request);
    };
    const toAll: ReplySink = {
      read: () => undefined,
      onValuesRead: (bytes) => requests.forEach(({ sink }) => sink.onValuesRead?.(bytes)),
      command: (_, result) => respond(({ id, sink }) => sink.command(id, result)),
      error: (_, error) => respond(({ id, sink }) => sink.error(id, error)),
    };
    return { ...pending, sink: toAll };
  }
}
