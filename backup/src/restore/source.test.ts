import assert from "node:assert/strict";
import { createRandom } from "@rhea/testkit";
import { parseEncryptionKeys } from "../objects/encryption-keys.js";
import { objectCodec } from "../objects/object-codec.js";
import { listChains } from "../repository/catalog.js";
import { resolvePoint } from "../repository/resolve.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { memoryScratch } from "./scratch.js";
import { openSource } from "./source.js";

describe("the source of a restore", () => {
  it("finds its cluster's newest point without the key of another cluster in the location", async () => {
    const [own, other] = [archiveFixture(), archiveFixture()];
    other.cluster.clusterId = 8;
    const rng = createRandom(1);
    const keys = parseEncryptionKeys(Buffer.from(rng.bytes(32).toString("hex")), "key");
    other.repository.codec = objectCodec({ encryption: { keys, rng } });
    await other.once();
    const selector = { clusterId: 7, id: (await own.once()).id };
    await own.time.advance(5_000);
    const newest = await own.once();
    for (const name of await other.names()) await own.store.put(name, (await other.store.get(name))!);
    const { repository } = own;
    const source = await openSource(
      { repository, scratch: memoryScratch(), startPhase: () => () => undefined },
      { selector, scope: { kind: "cluster" }, onConflict: "refuse" },
      await resolvePoint(repository, selector),
      await listChains(own.store),
    );
    assert.equal(source.newest.point.id, newest.id);
    assert.match(source.warnings.join(), /other clusters .* is encrypted with key/);
  });
});
