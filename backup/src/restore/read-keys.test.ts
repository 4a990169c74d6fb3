import assert from "node:assert/strict";
import { encodeRowBlock } from "@rhea/common";
import { ROW, leaseKey } from "@rhea/etcd/files";
import { KeyspaceLease, KeyspaceRecord, KeyspaceState, keyspaceRange } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import type { Cut } from "../cut/cut.js";
import { keyHistory } from "../history/key-history.js";
import { resolvePoint } from "../repository/resolve.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { NAMESPACE } from "./materialize.js";
import { readKeys } from "./read-keys.js";
import { memoryScratch } from "./scratch.js";

describe("reading a keyspace's keys from a backup", () => {
  it("omits those of a revoked lease, as a restore does", async () => {
    const { cluster, repository, newWriter, point } = archiveFixture();
    const { start, end } = keyspaceRange("shop");
    for (const key of [start, end]) cluster.split(key);
    const row = (key: string, message: { finish(): Uint8Array }) =>
      ({
        kind: "put",
        key: NAMESPACE.keyspaces + start + key,
        value: Buffer.from(message.finish()),
        expiresAtMs: Infinity,
      }) as const;
    const keys = ["plain", "leased", "revoked"];
    const rows = [
      row(leaseKey(1n), KeyspaceLease.encode({ ttlSeconds: 60 })),
      row(ROW.record, KeyspaceRecord.encode({ id: 1, state: KeyspaceState.KEYSPACE_SERVING })),
      ...keys.map((key, at) =>
        row(`${ROW.version}${at}`, KeyValue.encode({ key: Buffer.from(key), version: 1, lease: BigInt(at) })),
      ),
    ];
    const take = async (): Promise<Cut> => ({
      ...(await cluster.take()),
      async *read(region) {
        if (region.start === start) yield { bytes: encodeRowBlock(rows), rowCount: rows.length };
      },
    });
    await point(newWriter({ cuts: { take } }));
    const onDamage = (problem: string) => assert.fail(problem);
    const reader = { repository, scratch: memoryScratch(), startPhase: () => () => undefined, onDamage };
    const read: string[] = [];
    for await (const { key } of readKeys(reader, await resolvePoint(repository), { start: "", end: "" }, "shop"))
      read.push(String(key));
    assert.deepEqual(read, ["leased", "plain"]);
    for (const key of keys) {
      const [period] = await keyHistory(reader, { clusterId: 7 }, { key, keyspace: "shop" });
      assert.equal(period?.state.value !== undefined, read.includes(key), key);
    }
  });
});
