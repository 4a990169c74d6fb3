import assert from "node:assert/strict";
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
  const serve = async () => {
    ports = await openMemberPorts(
      { ...CONFIG, ...key("ours") },
      {
        net: netOf(key("ours")),
        logger: silentLogger,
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
    const { address, raftAddress } = await serve();
    const nets = [netOf(key("ours")), netOf(key("ours"), "pd"), netOf(key("theirs")), grpcNet()];
    assert.deepEqual(await Promise.all(nets.map((net) => vote(net, raftAddress))), [
      "store",
      "PERMISSION_DENIED",
      "CLUSTER_MISMATCH",
      "PERMISSION_DENIED",
    ]);
    assert.equal(await vote(netOf(key("ours")), address), "PERMISSION_DENIED");
  });

  it("requires the key on both ports", async () => {
    const { address, raftAddress } = await serve();
    for (const each of [address, raftAddress]) assert.equal(await vote(grpcNet(), each), "PERMISSION_DENIED");
    assert.equal(await vote(netOf(key("ours")), raftAddress), "store");
  });

  it("refuses a message that is too long for its method", async () => {
    assert.equal(await vote(netOf(key("ours")), (await serve()).raftAddress, "x".repeat(101)), "BATCH_TOO_LARGE");
  });
});
