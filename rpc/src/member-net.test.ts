import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { writeFileSync } from "node:fs";
import {
  RheaError,
  SAME_ROLE,
  openMemberPorts,
  silentLogger,
  type MemberPorts,
  type Net,
  type PortsConfig,
} from "@rhea/common";
import { textMethod, folderPerSuite } from "@rhea/testkit";
import { grpcNet } from "./grpc/grpc-net.js";
import { memberNet } from "./member-net.js";

const Vote = { ...textMethod("Vote", "unary"), callers: [SAME_ROLE], isForPeers: true, maxRequestBytes: 100 };
const CONFIG = { name: "a", address: "127.0.0.1:0", advertiseAddress: undefined };

describe("a member without TLS", () => {
  const inFolder = folderPerSuite();
  let ports: MemberPorts | undefined;
  afterEach(() => ports?.close(0));

  const netOf = (config: Partial<PortsConfig>, role: "store" | "pd" = "store") =>
    memberNet({ ...CONFIG, ...config }, role, silentLogger).net;
  const key = (text: string) => {
    const clusterKeyFile = inFolder(text);
    writeFileSync(clusterKeyFile, text.repeat(8));
    return { clusterKeyFile };
  };
  const serve = async (level: number, hadData = true) => {
    ports = await openMemberPorts(
      { ...CONFIG, ...key("ours") },
      {
        net: netOf(key("ours")),
        logger: silentLogger,
        hadData,
        hasRolesLevel: () => level >= 3,
        addTo: (server) => server.unary(Vote, (_, { caller }) => Promise.resolve(caller?.role ?? "anybody")),
      },
    );
    return ports.advertised;
  };
  const vote = (net: Net, address: string, request = "") => {
    const channel = net.connect(address);
    return channel
      .unary(Vote, request, { timeoutMs: 10_000 })
      .catch((error: unknown) => RheaError.from(error).code)
      .finally(() => channel.close());
  };

  it("starts on loopback with a key, and otherwise only when told that it is insecure", () => {
    for (const config of [
      {},
      { ...key("ours"), address: "0.0.0.0:1" },
      { ...key("ours"), raftAddress: "127.0.0.1.example.com:1" },
    ]) {
      assert.throws(() => netOf(config), /--insecure/);
      netOf({ ...config, insecure: true });
    }
    assert.throws(() => netOf(key("x")), /8 bytes/);
  });

  it("takes raft on its own port from stores with the cluster's key, and from nobody else", async () => {
    const { address, raftAddress } = await serve(3);
    const nets = [netOf(key("ours")), netOf(key("ours"), "pd"), netOf(key("theirs")), grpcNet()];
    assert.deepEqual(await Promise.all(nets.map((net) => vote(net, raftAddress))), [
      "store",
      "PERMISSION_DENIED",
      "CLUSTER_MISMATCH",
      "PERMISSION_DENIED",
    ]);
    assert.equal(await vote(netOf(key("ours")), address), "PERMISSION_DENIED");
  });

  it("takes raft on the clients' port and without a key while stores of the level before may run", async () => {
    assert.equal(await vote(grpcNet(), (await serve(2)).address), "anybody");
  });

  it("requires the key at its first start, before it knows the feature level", async () => {
    const { address, raftAddress } = await serve(1, false);
    for (const each of [address, raftAddress]) assert.equal(await vote(grpcNet(), each), "PERMISSION_DENIED");
    assert.equal(await vote(netOf(key("ours")), raftAddress), "store");
  });

  it("refuses a message that is too long for its method", async () => {
    assert.equal(await vote(grpcNet(), (await serve(2)).address, "x".repeat(101)), "BATCH_TOO_LARGE");
  });

  it("aborts an open stream of a caller without the key once roles are required, and no store's @slow", async () => {
    const Talk: typeof Vote = { ...Vote, kind: "stream" };
    let level = 2;
    ports = await openMemberPorts(CONFIG, {
      net: netOf(key("ours")),
      logger: silentLogger,
      hadData: false,
      hasRolesLevel: () => level >= 3,
      addTo: (server) =>
        server.stream(Talk, (stream) =>
          stream.listen({ onMessage: (text) => void stream.send(text), onClose: () => undefined }),
        ),
    });
    const { raftAddress } = ports.advertised;
    const talk = (net: Net) => {
      const channel = net.connect(raftAddress);
      const stream = channel.stream(Talk);
      const events = new EventEmitter();
      stream.listen({
        onMessage: (text) => void events.emit("heard", text),
        onClose: (error) => {
          events.emit("heard", error && RheaError.from(error).code);
          channel.close();
        },
      });
      return (text?: string) => {
        if (text !== undefined) stream.send(text);
        return once(events, "heard");
      };
    };
    const [store, stranger] = [talk(netOf(key("ours"))), talk(grpcNet())];
    assert.deepEqual([await store("a"), await stranger("b")], [["a"], ["b"]]);
    level = 3;
    assert.deepEqual(await stranger(), ["PERMISSION_DENIED"]);
    assert.deepEqual(await store("c"), ["c"]);
  });
});
