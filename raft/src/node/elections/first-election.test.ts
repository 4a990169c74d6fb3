import { equal } from "node:assert/strict";
import { FirstElection } from "./first-election.js";
import type { Group } from "../group.js";
import type { Links } from "../messages/links.js";

describe("first election", () => {
  it("keeps no group that ended before it knew a leader", () => {
    const first = new FirstElection({
      links: undefined as unknown as Links,
      heartbeatTicks: 2,
      elect: () => undefined,
    });
    let looks = 0;
    const group = {
      get core() {
        looks++;
        return undefined;
      },
    } as unknown as Group;
    first.add(group);
    first.onHeartbeatTick(2);
    equal(looks, 1);
    first.remove(group);
    first.onHeartbeatTick(4);
    equal(looks, 1);
  });
});
