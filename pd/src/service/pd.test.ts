import { strict as assert } from "node:assert";
import { silentLogger, type RpcChannel } from "@rhea/common";
import { FEATURE_LEVEL, PdMethods } from "@rhea/proto";
import { TestNet, VirtualTime } from "@rhea/testkit";
import { DEFAULT_SETTINGS } from "../cluster/index.js";
import { MemberRegistry } from "../members/index.js";
import { Records, type MetadataEntry } from "../metadata/index.js";
import { MemoryMetadata } from "../testing/memory-metadata.js";
import type { Coordinator } from "./coordinator.js";
import { createPd } from "./pd.js";

const SELF = {
  memberId: 1,
  name: "a",
  address: "a:1",
  incarnation: 1,
  uuid: "01",
  version: "0",
  featureLevel: FEATURE_LEVEL,
};
const COMMIT_MS = 10;
const LIMIT = { timeoutMs: 1_000 };

const memberOptions = ({ clock, scheduler }: VirtualTime) => ({
  clusterId: 1,
  self: () => SELF,
  registry: new MemberRegistry(silentLogger),
  settings: DEFAULT_SETTINGS,
  clock,
  scheduler,
  logger: silentLogger,
});

/** A lone member whose writes take time. */
async function startLeader() {
  const time = new VirtualTime();
  const metadata = new (class extends MemoryMetadata {
    override async put(entries: readonly MetadataEntry[]): Promise<void> {
      await new Promise<void>((resolve) => time.plan(COMMIT_MS, resolve));
      await super.put(entries);
    }
  })();
  const pd = createPd({ ...memberOptions(time), metadata });
  const leading = async (): Promise<Coordinator> => {
    await time.advance(1_000);
    return pd.leading ?? assert.fail("PD does not lead");
  };
  const first = await leading();
  await time.finish(first.ids.ensure(1));
  const join = () => first.members.add({ ...SELF, name: "b", address: "b:1", uuid: "02" });
  return { pd, time, metadata, leading, first, join };
}

describe("a PD member on a copy of another cluster's data", () => {
  it("forgets how the original began, so that its backups never replace the original's", async () => {
    const [time, metadata] = [new VirtualTime(), new MemoryMetadata()];
    await new Records(metadata).saveBootstrap({ clusterId: 2, restoredFrom: "none" });
    const pd = createPd({ ...memberOptions(time), copyOf: [2], metadata });
    await time.advance(1_000);
    const stored = await new Records(metadata).readBootstrap();
    assert.deepEqual([stored?.restoredFrom, pd.leading?.restoreGate.state.restoredFrom], ["", ""]);
  });

  it("does not serve if it loses the leadership while it records its own cluster ID", async () => {
    const [time, disk] = [new VirtualTime(), new Map<string, Uint8Array>()];
    await new Records(new MemoryMetadata(disk)).saveBootstrap({ clusterId: 2 });
    const metadata = new (class extends MemoryMetadata {
      override async put(entries: readonly MetadataEntry[]): Promise<void> {
        await super.put(entries);
        this.setLeader(false);
      }
    })(disk);
    const pd = createPd({ ...memberOptions(time), copyOf: [2], metadata });
    await time.advance(1_000);
    assert.equal((await new Records(metadata).readBootstrap())?.clusterId, 1);
    assert.ok(pd.leading === undefined);
  });
});

describe("a PD leader", () => {
  const header = { clusterId: 1 };
  const store = (storeId: number) => ({ ...SELF, storeId, name: "s", address: "s:1", uuid: Uint8Array.of(storeId) });
  const member = { header, name: "b", address: "b:2", uuid: new Uint8Array(16), featureLevel: FEATURE_LEVEL };
  const refusals: [string, string, (to: RpcChannel) => Promise<unknown>][] = [
    [
      "an unknown member",
      "STALE_IDENTITY",
      (to) => to.unary(PdMethods.AnnounceMember, { ...member, memberId: 99 }, LIMIT),
    ],
    ["a member's namesake", "DISK_LOST", (to) => to.unary(PdMethods.AddMember, member, LIMIT)],
    ["a store's namesake", "DISK_LOST", (to) => to.unary(PdMethods.PutStore, { header, store: store(2) }, LIMIT)],
  ];
  for (const [whom, code, ask] of refusals) {
    it(`rejects ${whom} only when it is sure that it still leads`, async () => {
      const { pd, time, metadata, join } = await startLeader();
      await time.finish(join());
      const net = new TestNet(time, 0);
      const server = net.of("a").createServer();
      pd.serve(server);
      await server.listen("a:1");
      const channel = net.of("c").connect("a:1");
      await time.finish(channel.unary(PdMethods.PutStore, { header, store: store(1) }, LIMIT));
      await assert.rejects(time.finish(ask(channel)), { code });
      metadata.confirmLeadership = async () => metadata.setLeader(false);
      await assert.rejects(time.finish(ask(channel)), { code: "PD_NOT_LEADER" });
    });
  }

  it("writes nothing when a copy of itself announces another address", async () => {
    const { metadata, leading, first } = await startLeader();
    const before = metadata.writes;
    first.members.announce({ ...SELF, address: "copy:1", incarnation: 2 });
    assert.equal((await leading()).members.list()[0]?.address, SELF.address);
    assert.equal(metadata.writes, before);
  });
});

describe("a PD member that takes over from itself", () => {
  it("refuses the writes that its earlier leadership had not begun", async () => {
    const { metadata, leading, join } = await startLeader();
    metadata.setLeader(false);
    metadata.setLeader(true);
    await leading();
    const refused = assert.rejects(join(), { code: "NOT_LEADER" });
    assert.deepEqual((await leading()).members.present(), await new Records(metadata).members());
    await refused;
  });

  it("knows what was being written when its records were declared lost", async () => {
    const { time, leading, first, join } = await startLeader();
    void first.loss.declare("a test says so");
    await time.advance(COMMIT_MS / 2);
    void join();
    assert.equal((await leading()).members.present().at(-1)?.name, "b");
  });
});
