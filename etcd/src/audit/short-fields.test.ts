import assert from "node:assert/strict";
import { withGrpcPrefix } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import { WatchResponse } from "@rhea/proto/etcd";
import { createRandom } from "@rhea/testkit";
import { ShortFields } from "./short-fields.js";

const encoded = (...parts: object[]) => Buffer.concat(parts.map((part) => toBytes(WatchResponse, part)));

describe("ShortFields", () => {
  it("keeps the short fields before and after long ones, however the stream is cut", () => {
    for (let seed = 1; seed <= 50; seed++) {
      const random = createRandom(seed);
      const below = (limit: number) => random.bytes(2).readUInt16BE() % limit;
      const maybe = (fields: object) => (below(3) === 0 ? {} : fields);
      const messages = Array.from({ length: 8 }, () => ({
        first: maybe({ watchId: -1n, created: true, cancelReason: "x".repeat(below(513)) }),
        long: maybe({ events: [{ kv: { value: Buffer.alloc(512 + below(2_000), below(256)) } }] }),
        last: maybe({ header: maybe({ revision: below(60_000) }) }),
      }));
      const found: Uint8Array[] = [];
      const fields = new ShortFields((message) => found.push(message));
      const stream = Buffer.concat(messages.map(({ first, long, last }) => withGrpcPrefix(encoded(first, long, last))));
      for (let at = 0; at < stream.length;) fields.push(stream.subarray(at, (at += below(below(2) === 0 ? 6 : 1_500))));
      assert.deepEqual(
        found,
        messages.map(({ first, last }) => encoded(first, last)),
        `seed ${seed}`,
      );
    }
  });
});
