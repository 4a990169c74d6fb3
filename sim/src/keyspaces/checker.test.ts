import assert from "node:assert/strict";
import { checkKeyspace } from "./checker.js";
import { KeyspaceHistory, type CompletedRequest } from "./history.js";
import { ALL_KEYS, deletionOf, type Kv, type Request } from "./model.js";

const put = (value: string): Request => ({ success: [{ kind: "put", key: "k", value, lease: 7 }] });
const GET: Request = { success: [{ kind: "range", key: "k", end: "", revision: 0, limit: 0 }] };
const after = (revision: number) => ({ incarnation: 0, revision });

function kvAt(modRevision: number, value: string): Kv {
  return { key: "k", value, createRevision: 2, modRevision, version: modRevision - 1, lease: 7 };
}

function completed(request: Request, floor: number, revision: number, kvs: Kv[]): CompletedRequest {
  return { request, floor: after(floor), revision, response: { succeeded: true, results: [{ kvs, count: 1 }] } };
}

/** One put is acknowledged, one is not, and then their lease runs out. */
function sound() {
  const history = new KeyspaceHistory("a");
  history.observe(1, 3, 100);
  const recorded = history.observe(1, 4, 2_100);
  const [one, two] = [kvAt(2, "one"), kvAt(3, "two")];
  recorded.eventLog.push({ kv: one, previous: undefined }, { kv: two, previous: one }, deletionOf(two, 4));
  recorded.completedRequests.push(completed(put("one"), 1, 2, []), completed(GET, 3, 3, [two]));
  recorded.observations.push({ ...ALL_KEYS, from: 1, to: 4, changes: [...recorded.eventLog] });
  const lease = { ttlMs: 2_000, renewedMs: 0, aliveAt: 1, mayBeRevoked: false };
  recorded.leases.set(7, lease);
  history.indeterminate.push({ request: put("two"), floor: after(2) });
  return { history, recorded, lease, one, two };
}

const SPOILED: Record<string, readonly [RegExp, (history: ReturnType<typeof sound>) => unknown]> = {
  "a stale read": [/is stale/, ({ recorded, one }) => recorded.completedRequests.push(completed(GET, 3, 2, [one]))],
  "a read of another revision": [
    / got /,
    ({ recorded, one }) => recorded.completedRequests.push(completed(GET, 3, 3, [one])),
  ],
  "a lost write": [
    /was acknowledged/,
    ({ recorded, one }) => recorded.completedRequests.push(completed(put("lost"), 2, 3, [one])),
  ],
  "a write that was refused": [/nobody has asked for revision 3/, ({ history }) => history.indeterminate.pop()],
  "a write that is applied twice": [
    /not twice/,
    ({ recorded, two }) => [
      recorded.eventLog.splice(2, 1, { kv: kvAt(4, "two"), previous: two }),
      recorded.observations.pop(),
    ],
  ],
  "progress that overtakes an event": [
    /a watch of/,
    ({ recorded }) => recorded.observations.push({ ...ALL_KEYS, from: 3, to: 3, changes: [] }),
  ],
  "a lease that ends early": [/nobody has asked for revision 4/, ({ lease }) => (lease.renewedMs = 1_000)],
  "events that never come": [/events end at 4/, ({ history }) => history.observe(1, 5, 3_000)],
};

describe("the judge of keyspace worlds", () => {
  it("accepts a sound history", () => {
    assert.equal(checkKeyspace(sound().history), undefined);
  });

  for (const [what, [violation, spoil]] of Object.entries(SPOILED))
    it(`notices ${what}`, () => {
      const fixture = sound();
      spoil(fixture);
      assert.match(checkKeyspace(fixture.history) ?? "", violation);
    });
});
