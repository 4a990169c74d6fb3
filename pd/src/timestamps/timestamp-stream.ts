/** The server side of a stream of timestamps. */
import { RheaError, type RpcStream } from "@rhea/common";
import { TIMESTAMP_LIMITS, type TimestampsRequest, type TimestampsResponseInit } from "@rhea/proto";
import type { TimestampRange } from "./hybrid-clock.js";

/** A few hundred responses. */
const MAX_UNREAD_BYTES = 4096;

/**
 * Answers requests in order, because responses carry no id. Only one request of a stream waits in the oracle at a time,
 * so a stream cannot crowd out others by sending many. The first error ends the stream.
 */
export function serveTimestamps(
  stream: RpcStream<TimestampsRequest, TimestampsResponseInit>,
  take: (request: TimestampsRequest, isWanted: () => boolean) => Promise<TimestampRange>,
): void {
  // A request stays here until it is answered, so a second `respondToAll` never starts while one runs.
  const open: TimestampsRequest[] = [];
  let isOpen = true;
  const isWanted = (): boolean => isOpen;
  const end = (error: unknown): void => {
    if (isOpen) stream.close(RheaError.from(error));
    isOpen = false;
  };
  const respondToAll = async (): Promise<void> => {
    for (let request = open[0]; request !== undefined && isOpen; request = open[0]) {
      const { physicalMs, logical } = await take(request, isWanted);
      open.shift();
      stream.send({ physicalMs, logical, count: request.count });
    }
  };
  stream.listen({
    onMessage(request) {
      if (!isOpen) return;
      const max = TIMESTAMP_LIMITS.openRequests;
      if (open.length >= max || stream.queuedBytes > MAX_UNREAD_BYTES)
        end(new RheaError("SERVER_BUSY", `timestamps: over ${max} requests are open: read the answers first`));
      else if (open.push(request) === 1) respondToAll().catch(end);
    },
    onClose: () => (isOpen = false),
  });
}
