import assert from "node:assert/strict";
import { queryObjects } from "node:v8";
import type { Page } from "../call.js";
import { Rig } from "../testing/test-cluster.js";
import { pagesOf } from "./pages.js";

const WELL = '200 {"health":"true","reason":""}';
const ill = (reason: string) => `503 {"health":"false","reason":"${reason}"}\n`;

for (const [where, storeId] of [
  ["its leader", 1],
  ["a follower", 2],
  ["a store without a replica", 4],
] as const) {
  describe(`a keyspace's pages at ${where}`, () => {
    let rig: Rig;
    const pages = (keyspace = "a") => pagesOf(rig.store(storeId).enter(keyspace), () => 77);
    async function get(target: string, keyspace?: string): Promise<string> {
      const page = await rig.time.finish(new Promise<Page>((resolve) => pages(keyspace)(target, resolve)));
      return `${page.httpStatus} ${page.body}`;
    }
    beforeEach(async () => {
      rig = await Rig.start();
      await rig.at(storeId).must("Put", { key: "k" });
      await rig.rest();
    });

    it("tell of an alarm and the figures, though auth is on", async () => {
      assert.equal(await get("/health"), WELL);
      const root = rig.at(storeId);
      await root.must("Alarm", { action: 1, alarm: 1 });
      await root.must("UserAdd", { name: "root", options: { noPassword: true } });
      await root.must("UserGrantRole", { user: "root", role: "root" });
      await root.must("AuthEnable", {});
      assert.equal(await get("/health"), ill("ALARM NOSPACE"));
      assert.equal(await get("/health?exclude=CORRUPT&exclude=NOSPACE"), WELL);
      assert.equal(await get("/readyz"), "200 ok\n");
      const [metrics, { bytes }] = [await get("/metrics"), rig.peer(1).replica.state];
      const ends = ["revision 2", "has_leader 1", `is_leader ${Number(storeId === 1)}`, `size_in_bytes ${bytes}`];
      for (const end of ends) assert.ok(metrics.includes(`_${end}\n`), end);
    });

    it("report an alarm exactly while full disks stop puts", async () => {
      const caller = rig.at(storeId);
      for (const full of [[2], [1, 2, 3], []]) {
        for (const id of [1, 2, 3]) rig.peer(id).isShortOfSpace = full.includes(id);
        const { error } = await caller.ask("Put", { key: "k" });
        assert.deepEqual(
          [error !== undefined, await get("/health"), (await caller.must("Alarm", {})).alarms],
          full.length === 3 ? [true, ill("ALARM NOSPACE"), [{ alarm: 1 }]] : [false, WELL, undefined],
        );
        assert.equal(await get("/readyz"), "200 ok\n");
      }
    });

    it("are live but not ready without a leader", async () => {
      rig.log.elect(0);
      assert.equal(await get("/health"), ill("RAFT NO LEADER"));
      assert.equal(await get("/health?serializable=true"), WELL);
      assert.equal(await get("/livez?verbose"), "200 [+]serializable_read ok\nok\n");
      assert.match(await get("/readyz"), /^503 .*\[\+\]serializable_read ok\n\[-\]linearizable_read failed/s);
      assert.equal(await get("/readyz?exclude=linearizable_read"), "200 ok\n");
      assert.match(await get("/metrics"), /^etcd_server_has_leader 0$/m);
    });

    it("fail in time if the leader has no quorum, unless they were cancelled", async () => {
      for (const peer of rig.log.peers.values()) peer.readIndex = () => Promise.reject(new Error("no quorum"));
      const late: Page[] = [];
      pages()("/health", (page) => late.push(page))();
      assert.equal(await get("/health"), ill("RANGE ERROR:context deadline exceeded"));
      assert.deepEqual(late, []);
    });

    it("fail for a keyspace or a path that does not exist", async () => {
      for (const path of ["/health", "/livez", "/metrics"]) assert.match(await get(path, "b"), /^503 .*does not exist/);
      for (const path of ["/", "//[?%", "/livez/non_learner"]) assert.match(await get(path), /^404 /);
    });
  });
}

describe("a page that waits", () => {
  it("does not keep its parsed query @slow", async function () {
    this.timeout(60_000);
    const pages = pagesOf((await Rig.start()).store(4).enter("a"), () => 0);
    const count = () => queryObjects(URLSearchParams, { format: "count" });
    const before = count();
    const cancels = Array.from({ length: 100 }, () => pages("/readyz?exclude=+++", () => assert.fail("too early")));
    assert.ok(count() - before < 10);
    for (const cancel of cancels) cancel();
  });
});
