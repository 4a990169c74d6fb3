import assert from "node:assert/strict";
import { led, texts, type Group } from "./testing/group.js";
import type { Message, PeerId, SharedLoad } from "./types.js";

const WINDOW = 1_000;

describe("what groups have in flight to one process together", () => {
  let load: SharedLoad;
  let group: Group;
  /** Append messages with entries to peer 3. */
  let sent: Message[];

  const propose = (count: number, bytes = 100): void => {
    for (let i = 0; i < count; i++) group.raw(1).propose(new Uint8Array(bytes).fill(65 + i));
    group.settle();
  };
  /** Lets messages pass, but those that `isLost` names. */
  const lose = (isLost: (m: Message) => boolean): void => {
    sent = [];
    group.passes = (m) => {
      if (m.to === 3 && m.entries.length > 0) sent.push(m);
      return !isLost(m);
    };
  };
  const loadOf = (id: PeerId): SharedLoad => (id === 3 ? load : { bytes: 0 });
  const inflightBytes = (): number => group.raw(1).status().progress.get(3)?.inflightBytes ?? -1;

  beforeEach(() => {
    load = { bytes: 0 };
    const others: SharedLoad = { bytes: 0 };
    group = led({ maxInflightBytes: WINDOW, maxSizePerMsg: 300, loadOf: (id) => (id === 3 ? load : others) });
    assert.equal(load.bytes, 0);
  });

  it("narrows a follower's window by a quarter of what others have, and counts its own", () => {
    load.bytes = 2 * WINDOW;
    lose((m) => m.to === 3);
    propose(20);
    assert.equal(inflightBytes(), WINDOW / 2);
    assert.equal(load.bytes, 2.5 * WINDOW);
  });

  it("keeps catching up back while others fill it, and goes on once there is capacity", () => {
    lose((m) => m.to === 3);
    propose(20);
    load.bytes += 10 * WINDOW;
    lose(() => false);
    group.run(5, [1]);
    assert.equal(sent.length, 0);
    assert.equal(load.bytes, 10 * WINDOW);
    load.bytes = 0;
    group.beat(1);
    assert.equal(texts(group.get(3).applied).length, 20);
    assert.equal(sent.flatMap(({ entries }) => entries).length, 20, "each entry once");
    assert.equal(load.bytes, 0);
  });

  for (const { others, messages } of [
    { others: 4, messages: "few" },
    { others: 10, messages: "one for each entry" },
  ]) {
    it(`catches a follower up that a majority needs while others have ${others} windows on their way to it`, () => {
      group = led({ maxInflightBytes: 100 * WINDOW, maxSizePerMsg: 300, loadOf });
      lose((m) => m.to === 3);
      propose(20);
      const full = others * 100 * WINDOW;
      load.bytes += full;
      lose((m) => m.to === 2 || m.from === 2);
      propose(1);
      group.run(3, [1]);
      assert.equal(texts(group.get(1).applied).length, 21);
      assert.equal(texts(group.get(3).applied).length, 21);
      assert.equal(load.bytes, full);
      assert.equal(sent.length > 20, messages === "one for each entry", `${sent.length} messages`);
    });
  }

  it("lets a write pass that needs the follower, however full it is", () => {
    load.bytes = 10 * WINDOW;
    lose((m) => m.to === 2 || m.from === 2);
    propose(3);
    assert.equal(texts(group.get(1).applied).length, 3);
    assert.equal(load.bytes, 10 * WINDOW);
  });

  it("sends a probe's entries once, however long the follower takes to store them", () => {
    group.raw(1).reportUnreachable(3);
    lose((m) => m.type === "appResp" && m.from === 3);
    propose(2);
    group.run(5, [1]);
    assert.equal(sent.length, 1);
    assert.equal(load.bytes, 100);
    lose(() => false);
    group.beat(1);
    assert.equal(texts(group.get(3).applied).length, 2);
    assert.equal(load.bytes, 0);
  });

  it("sends a probe again that was lost", () => {
    group.raw(1).reportUnreachable(3);
    lose((m) => m.to === 3 && m.entries.length > 0);
    propose(2);
    lose(() => false);
    group.beat(1);
    assert.equal(texts(group.get(3).applied).length, 2);
    assert.equal(load.bytes, 0);
  });

  it("counts nothing of followers that were lost or removed, nor of a leader that stepped down or was given up", () => {
    const ends = [
      (): void => group.raw(1).reportUnreachable(3),
      (): void => {
        group.raw(1).proposeConfChange({ type: "removeNode", nodeId: 3, context: new Uint8Array() });
        group.settle();
      },
      (): void => group.elect(2),
      (): void => group.raw(1).close(),
    ];
    for (const end of ends) {
      group = led({ loadOf });
      lose((m) => m.to === 3);
      propose(2);
      assert.equal(load.bytes, 200);
      end();
      assert.equal(load.bytes, 0);
    }
  });

  it("gives back what is in flight to a peer that says nothing, which has everything once it is heard again", () => {
    group = led({ checkQuorum: true, maxSizePerMsg: 300, maxInflightBytes: WINDOW, loadOf });
    lose((m) => m.to === 3 || m.from === 3);
    propose(20);
    assert.equal(load.bytes, WINDOW);
    group.run(20, [1]);
    assert.equal(load.bytes, 0);
    const before = sent.length;
    propose(3);
    assert.equal(sent.length, before, "nothing more goes to it");
    lose(() => false);
    group.run(3, [1]);
    assert.equal(texts(group.get(3).applied).length, 23);
    assert.equal(load.bytes, 0);
  });
});
