import assert from "node:assert/strict";
import { homedir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { RheaError } from "@rhea/common";
import type { Admin } from "@rhea/client";
import { rheactl } from "./testing/command-run.js";
import { fakeClient } from "./testing/fake-client.js";

describe("the flags of rheactl", () => {
  for (const [line, code, message] of [
    ["del --prefix a --prefix b", 2, /--prefix is given more than once/],
    ["scan --prefix a --prefix a", 0, /^$/],
    ["cluster --set locationLabels=", 2, /to clear the setting, write locationLabels=none/],
    ["cluster --set replicas=3 --set replicas=5", 2, /--set replicas is given more than once/],
    ["put a 1 --keep-ttl --no-keep-ttl", 2, /--keep-ttl and --no-keep-ttl are mutually exclusive/],
    ["del --start a --end --all", 2, /--end has no value before --all/],
    ["scan --prefix=--reverse", 0, /^$/],
    ["user add a --all-keys --read= --write=", 2, /exactly one/],
    ["seq a --reset --latest", 2, /cannot be used with/],
    ["seq a --latest --step 2", 2, /cannot be used with/],
    ["regions --prefix a --end b", 2, /mutually exclusive/],
    ["scan --pd 127.0.0.1:1 --data-dir x", 0, /--data-dir: not used, because --pd is given/],
    ["--data-dir x offline data list y", 2, /--data-dir: not used, because offline/],
  ] as const) {
    it(`are not dropped silently in ${line}`, async () => {
      const result = await rheactl(line, { connect: async () => fakeClient(new Map()) });
      assert.match(result.err, message);
      assert.equal(result.code, code);
    });
  }

  it("expand ~ in paths, but not in keys", async () => {
    for (const start of ["import ", "put a --file=", "get a --data-dir="]) {
      const { err } = await rheactl(`${start}~/rhea-absent-file`);
      assert.ok(err.includes(join(homedir(), "rhea-absent-file")), err);
    }
    const values = new Map([["~/a", Buffer.from("1")]]);
    assert.equal((await rheactl("scan --prefix ~/", { connect: async () => fakeClient(values) })).out, "~/a\t1\n");
  });

  it("apply --base64 to a file, and to both JSON fields of a value", async () => {
    const client = fakeClient(new Map());
    const connect = async () => client;
    await rheactl("put a --file - --base64", { connect, stdin: Readable.from(["/wBh\r\nMQ==\n"]) });
    const { out } = await rheactl("get a --base64 -o json", { connect });
    assert.deepEqual(JSON.parse(out), { key: "a", value: "/wBhMQ==", valueBase64: "/wBhMQ==" });
  });

  it("pass a prefix of regions and settings with units on to PD", async () => {
    const requests: unknown[] = [];
    const record = async (request: unknown): Promise<never> => {
      requests.push(request);
      throw new RheaError("CANCELLED", "recorded");
    };
    const admin: Partial<Admin> = { regions: record, setClusterConfig: record, close: () => undefined };
    for (const line of [
      "regions --prefix a/",
      "cluster --set regionMaxBytes=1.5Gi --set mergeMaxBytes=1e6 --set maxDownTimeMs=1h30m",
    ])
      assert.equal(
        (await rheactl(line, { connectAdmin: async () => admin as Admin })).err,
        "error CANCELLED: recorded\n",
      );
    assert.deepEqual(requests, [
      { startKey: Buffer.from("a/"), endKey: Buffer.from("a0"), withHealth: true },
      { regionMaxBytes: 1.5 * 2 ** 30, mergeMaxBytes: 1e6, maxDownTimeMs: 5_400_000 },
    ]);
  });
});
