/**
 * Finds out which store is at the other end of a channel. A store may have taken over a dead store's address, and must
 * not count twice in the quorum that justifies deleting data.
 */
import { RheaError, type RpcChannel, type Scheduler } from "@rhea/common";
import { KvMethods, PROTOCOL_VERSION } from "@rhea/proto";

/**
 * Sends a client hello, to which every version responds with its store id. Rejects with the stream's error or
 * DEADLINE_EXCEEDED.
 */
export function identifyStore(
  channel: RpcChannel,
  clusterId: number,
  { scheduler, timeoutMs }: { readonly scheduler: Scheduler; readonly timeoutMs: number },
): Promise<number> {
  return new Promise((resolve, reject) => {
    const stream = channel.stream(KvMethods.Operations);
    const late = new RheaError("DEADLINE_EXCEEDED", `${channel.address} did not identify itself`);
    const timer = scheduler.setTimer(timeoutMs, () => {
      reject(late);
      stream.close();
    });
    stream.listen({
      onMessage: ({ hello }) => {
        timer.cancel();
        resolve(hello?.storeId ?? 0);
        stream.close();
      },
      onClose: (error) => {
        timer.cancel();
        reject(error ?? late);
      },
    });
    stream.send({ hello: { protocolVersion: PROTOCOL_VERSION, clusterId } });
  });
}
