import assert from "node:assert/strict";
import { advance, decodePosition, encodePosition, coalesce, type Part } from "./position.js";

const part = (start: string, end: string, step: number): Part => ({
  start,
  end,
  from: { step, history: 1, key: new Uint8Array() },
});

describe("a watch's position", () => {
  it("keeps its other parts when a range is united whose left half was divided off and has had no answer yet", () => {
    const position = [part("", "t", 5), part("t", "", 9)];
    advance(position, part("m", "t", 5));
    coalesce(position, part("g", "t", 5));
    const { position: resumed } = decodePosition(encodePosition(position, 1));
    assert.deepEqual(
      resumed.map(({ start, end, from }) => `[${start},${end})${from.step}`),
      ["[,g)5", "[g,t)5", "[t,)9"],
    );
  });
});
