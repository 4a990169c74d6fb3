import assert from "node:assert/strict";
import { rheactl } from "../testing/command-run.js";

// Compiling the commands on demand would count against the first test's timeout.
await Promise.all([import("./read.js"), import("./history.js")]);

const FIXTURE = new URL("../../../backup/src/repository/fixtures/format-1", import.meta.url).href;
const FIRST = { id: "20231114T221320000Z-c2fab135", time: "2023-11-14T22:13:20.000Z" };
const backup = (line: string) => rheactl(`backup ${line} --from ${FIXTURE}`);

describe("rheactl backup get, scan and history", () => {
  it("print the keys of any point without a cluster", async () => {
    const outputs = {
      "get b": "3\n",
      [`get a --id ${FIRST.id} --base64`]: "MQ==\n",
      scan: "b\t3\nz\t1\n",
      [`scan --at ${FIRST.time} --keys-only --limit 1`]: "a\n",
      "scan --prefix z -o json": '{"key":"z","value":"1"}\n',
      "scan --start b --end z": "b\t3\n",
      "scan --start b --end b": "",
    };
    for (const [line, out] of Object.entries(outputs)) {
      const result = await backup(line);
      assert.deepEqual([result.code, result.out], [0, out], line);
    }
  });

  it("show when a deleted key last existed", async () => {
    const { code, err } = await backup("get a");
    assert.equal(code, 1);
    assert.ok(err.includes(`it last existed at ${FIRST.time} (--id ${FIRST.id})`), err);
    assert.match((await backup("history a")).out, new RegExp(`${FIRST.id} +present +1\n.* absent\n$`));
    assert.deepEqual(JSON.parse((await backup(`history a --id ${FIRST.id} -o json`)).out), [
      { from: FIRST.time, to: FIRST.time, id: FIRST.id, state: "present", bytes: 1, value: "1" },
    ]);
  });

  it("name what is wrong or missing", async () => {
    const errors = {
      history: /give a key, --keyspace, or both/,
      "history --keyspace shop --base64": /--base64 needs a key/,
      "history a --since soon": /--since: "soon" given/,
      "history a --since -1m": /--since is after the last point/,
      "history a --since 2023-11-14T22:13:21Z": /no point from 2023-11-14T22:13:26.000Z to .* has key "a"/,
      "history --keyspace shop": /no point .* has keyspace shop/,
      "scan --keyspace shop": /has no keyspace shop: no other point has it either/,
      "scan --keyspace Shop": /cannot name a keyspace/,
      "scan --start z --end b": /--end is before --start/,
    };
    for (const [line, message] of Object.entries(errors)) {
      const { code, err } = await backup(line);
      assert.notEqual(code, 0, line);
      assert.match(err, message);
    }
  });
});
