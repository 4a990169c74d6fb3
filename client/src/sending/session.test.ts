import assert from "node:assert/strict";
import * as fc from "fast-check";
import { createRandom } from "@rhea/testkit";
import { Session, SESSION_WINDOW, Sessions } from "./session.js";

describe("session", () => {
  it("names as lowest the least seq that still waits, in whatever order answers come", async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(1_000), { maxLength: 200 }), (steps) => {
        const session = new Session(Buffer.alloc(16));
        const open: number[] = [];
        let next = 1;
        for (const step of steps) {
          if (step % 2 === 0 || open.length === 0) {
            assert.equal(session.begin(), next);
            open.push(next++);
          } else {
            session.end(open.splice(step % open.length, 1)[0]!);
          }
          assert.equal(session.lowestOutstanding, Math.min(next, ...open));
        }
      }),
    );
  });

  it("keeps a seq outstanding until every part that carries it has ended", () => {
    const session = new Session(Buffer.alloc(16));
    const seq = session.begin();
    session.begin();
    session.share(seq);
    session.end(seq);
    assert.equal(session.lowestOutstanding, seq);
    session.end(seq);
    assert.equal(session.lowestOutstanding, seq + 1);
  });

  it("leaves a session whose oldest write has hung for a second, but none that is idle or moves", () => {
    const sessions = new Sessions(createRandom(3));
    const first = sessions.current(0);
    first.end(first.begin());
    const seq = sessions.current(5_000).begin();
    sessions.current(5_900).begin();
    first.end(seq);
    assert.deepEqual(
      [6_000, 6_999, 7_000].map((nowMs) => sessions.current(nowMs) === first),
      [true, true, false],
    );
  });

  it("begins a session of a new client id when one write holds up the window", () => {
    const sessions = new Sessions(createRandom(3));
    const first = sessions.current(0);
    first.begin();
    for (let i = 1; i < SESSION_WINDOW; i++) {
      assert.equal(sessions.current(0), first);
      first.end(first.begin());
    }
    assert.ok(!first.hasCapacity(0));
    const second = sessions.current(0);
    assert.notEqual(second, first);
    assert.notDeepEqual(second.clientId, first.clientId);
  });

  it("comes back to a session that has capacity again instead of leaving its results with the stores permanently", () => {
    const sessions = new Sessions(createRandom(3));
    const fill = (session: Session): number[] => Array.from({ length: SESSION_WINDOW }, () => session.begin());
    const first = sessions.current(0);
    const seqs = fill(first);
    const second = sessions.current(0);
    for (const seq of seqs) first.end(seq);
    fill(second);
    assert.equal(sessions.current(0), first);
    assert.equal(sessions.count, 2);
  });

  it("goes on using all sessions of a busy time, so that the stores hear that the last answers have arrived", () => {
    const sessions = new Sessions(createRandom(3));
    const writes = Array.from({ length: 3 * SESSION_WINDOW }, () => {
      const session = sessions.current(0);
      return { session, seq: session.begin() };
    });
    for (const { session, seq } of writes) session.end(seq);
    const used = new Set<Session>();
    for (let i = 0; i < 3 * SESSION_WINDOW; i++) {
      const session = sessions.current(0);
      used.add(session);
      session.end(session.begin());
    }
    assert.deepEqual([used.size, sessions.count], [3, 3]);
  });
});
