/** Names the requests that an agent sends to its cluster, so that faults can be aimed at each kind. */
import type { Net, RpcChannel } from "@rhea/common";
import { Command, CommandKind, Fence, FenceMode, KvMethods, KvRequests, ReadKind, type KvOperation } from "@rhea/proto";

const nameIn = (kinds: object, kind: number): string =>
  Object.entries(kinds).find(([, value]) => value === kind)?.[0] ?? String(kind);

function nameOf({ read, command }: KvOperation): string {
  if (read !== null) return nameIn(ReadKind, read.kind);
  const { kind, value } = Command.decode(command);
  if (kind !== CommandKind.CMD_FENCE || value === null) return nameIn(CommandKind, kind);
  const { record, mode } = Fence.decode(value);
  if (record === "") return "record deleted";
  return record === null ? nameIn(FenceMode, mode) : `record ${(JSON.parse(record) as { role: string }).role}`;
}

/** Calls `onRequest` just before each request is sent. */
export function observedNet(net: Net, onRequest: (name: string) => void): Net {
  const wrap = (channel: RpcChannel): RpcChannel => ({
    address: channel.address,
    close: () => channel.close(),
    unary(method, request, options) {
      onRequest(method.path.replace(/.*\//, ""));
      return channel.unary(method, request, options);
    },
    stream(method) {
      const stream = channel.stream(method);
      if (method.path !== KvMethods.Operations.path) return stream;
      const send = stream.send.bind(stream);
      stream.send = (message) => {
        for (const { operations } of KvRequests.decode(method.encodeRequest(message)).regions)
          for (const operation of operations) onRequest(nameOf(operation));
        return send(message);
      };
      return stream;
    },
  });
  return { ...net, connect: (address) => wrap(net.connect(address)) };
}
