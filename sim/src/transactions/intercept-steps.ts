/** Lets a simulation delay, repeat or fail each step of two-phase commit that a store sends, batched or not. */
import { RheaError, errorToWire, type Net, type RpcChannel, type RpcStream, type StreamListener } from "@rhea/common";
import { Command, KvResponses, TransactionMethods, toBytes } from "@rhea/proto";
import type { KvResultInit, TxnStepRequest, TxnSteps } from "@rhea/proto";

/** Returns what the sender gets as the step's response. It may call `send` any number of times. */
type Deliver = <T>(step: Command, send: () => Promise<T>) => Promise<T>;
type Steps = RpcStream<KvResponses, TxnSteps>;

export function interceptSteps(net: Net, deliver: Deliver): Net {
  const connect = (address: string): RpcChannel => {
    const channel = net.connect(address);
    const unary: RpcChannel["unary"] = (method, request, options) => {
      const send = () => channel.unary(method, request, options);
      if (method.path !== TransactionMethods.Step.path) return send();
      return deliver(Command.decode((request as TxnStepRequest).command), send);
    };
    const stream: RpcChannel["stream"] = (method) =>
      method.path === TransactionMethods.Steps.path
        ? (interceptStream(channel.stream(TransactionMethods.Steps), deliver) as never)
        : channel.stream(method);
    return { address, unary, stream, close: () => channel.close() };
  };
  return { ...net, connect };
}

/**
 * Splits each batch into single steps. Every transmission gets a new id, so that the responses to duplicates can be
 * told apart. The sender gets at most one response for each step, under its original id.
 */
function interceptStream(stream: Steps, deliver: Deliver): Steps {
  const unanswered = new Map<number, (result: KvResultInit) => void>();
  let lastId = 0;
  let sender: StreamListener<KvResponses> | undefined;
  const respond = (result: KvResultInit): void =>
    sender?.onMessage(KvResponses.decode(toBytes(KvResponses, { results: [result] })));
  const sendOne = (clusterId: number, command: Uint8Array): Promise<KvResultInit> =>
    new Promise((resolve) => {
      unanswered.set(++lastId, resolve);
      stream.send({ clusterId, steps: [{ id: lastId, command }] });
    });
  const onMessage = ({ results }: KvResponses): void => {
    for (const result of results) {
      unanswered.get(result.id)?.(result);
      unanswered.delete(result.id);
    }
  };
  return {
    remote: stream.remote,
    queuedBytes: 0,
    close: (error) => stream.close(error),
    listen: (listener) => {
      sender = listener;
      stream.listen({ onMessage, onClose: (error) => listener.onClose(error) });
    },
    send: ({ clusterId, steps }) => {
      for (const { id, command } of steps)
        deliver(Command.decode(command), () => sendOne(clusterId, command)).then(
          (result) => respond({ ...result, id }),
          (error: unknown) => respond({ id, error: errorToWire(RheaError.from(error)) }),
        );
      return true;
    },
  };
}
