/** Counts the requests that docs/operating/s3.md gives, with the real agent in virtual time. */
import assert from "node:assert/strict";
import { listFolders, type ObjectStore } from "../objects/object-store.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { parseSchedule } from "./schedule.js";

const DAY_MS = 86_400_000;
const KEYS_PER_PAGE = 1_000;

/** With the default interval, schedule and verification. */
async function requestsOfFirstDay(isBusy: boolean) {
  const { time, cluster, repository, store, startAgent } = archiveFixture();
  const counts = { put: 0, get: 0, list: 0, delete: 0 };
  const counting: ObjectStore = {
    location: store.location,
    put: (name, body) => store.put(name, body).finally(() => counts.put++),
    get: (name) => store.get(name).finally(() => counts.get++),
    delete: (name) => store.delete(name).finally(() => counts.delete++),
    folders: (parent) => listFolders(store, parent).finally(() => counts.list++),
    async *list(prefix) {
      let keys = 0;
      for await (const object of store.list(prefix)) {
        keys++;
        yield object;
      }
      counts.list += Math.max(1, Math.ceil(keys / KEYS_PER_PAGE));
    },
  };
  const take = () => {
    if (isBusy) cluster.write("a", "1");
    return cluster.take();
  };
  const agent = startAgent({
    repository: { ...repository, store: counting },
    cuts: { take },
    schedule: parseSchedule("0 0 * * *"),
    retentionMs: 7 * DAY_MS,
  });
  await time.advance(DAY_MS);
  assert.equal(agent.status().error, undefined);
  return counts;
}

describe("the agent's requests in a day @long", function () {
  this.timeout(300_000);

  it("are as documented for an idle cluster", async () => {
    assert.deepEqual(await requestsOfFirstDay(false), { put: 2883, get: 18532, list: 248, delete: 0 });
  });

  it("are as documented for a cluster that is always written to", async () => {
    assert.deepEqual(await requestsOfFirstDay(true), { put: 34568, get: 31588, list: 475, delete: 0 });
  });
});
