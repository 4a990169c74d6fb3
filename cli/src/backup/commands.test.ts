import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { parse } from "yaml";
import { folderPerTest } from "@rhea/testkit";
import { rheactl } from "../testing/command-run.js";

const FIXTURE = new URL("../../../backup/src/repository/fixtures/format-1", import.meta.url).href;

describe("rheactl backup", () => {
  const at = folderPerTest();

  it("prints thousands of points of overlapping chains as one ordered list @slow", async () => {
    const times = Array.from({ length: 2_000 }, (_, index) => new Date(index).toISOString());
    for (const [index, time] of times.entries()) {
      const segment = `19700101T000000000Z-0000000${index % 2}`;
      const folder = at("manifests", `7-${segment}`, segment);
      mkdirSync(folder, { recursive: true });
      writeFileSync(`${folder}/${String(index >> 1).padStart(10, "0")}-${time.replace(/[-:.]/g, "")}-complete`, "");
    }
    const list = async (format: string) => (await rheactl(`backup list --from ${at()} --points -o ${format}`)).out;
    for (const points of [JSON.parse(await list("json")), parse(await list("yaml"))] as { time: string }[][])
      assert.deepEqual(
        points.map(({ time }) => time),
        times,
      );
    assert.deepEqual(
      (await list("table"))
        .trim()
        .split("\n")
        .map((line) => line.split(/ +/)[2]),
      ["TIME", ...times],
    );
  });

  it("lists and verifies without a cluster", async () => {
    assert.match(
      (await rheactl(`backup list --from ${FIXTURE}`)).out,
      /7 +continuous +2023-11-14T22:13:20.000Z .* complete/,
    );
    const [first] = JSON.parse((await rheactl(`backup list --from ${FIXTURE} --points -o json`)).out) as [
      { id: string },
    ];
    for (const selector of [`--id ${first.id}`, "--at 2023-11-14T22:13:21Z"]) {
      const { out, err } = await rheactl(`backup verify --from ${FIXTURE} ${selector} --progress`);
      assert.match(out, new RegExp(`^backup ${first.id} .* is intact: 2 objects, 2 rows`));
      assert.match(err, /^verifying \d+%/);
    }
  });

  it("refuses bad arguments before it connects", async () => {
    const cases = [
      ["run --to x --once --retention 1d", /--retention .* cannot be used with --once/],
      ["run --to x --retention 7", /--retention: "7"/],
      ["run --to x --once --verify-interval 1h", /--verify-interval .* cannot be used with --once/],
      ["run --to x --full-verify-interval 0s", /--full-verify-interval: .* at least 1s/],
      ["run --to x --s3-sse AES256", /--s3-sse was given, but x is a directory/],
      ["run --to x --s3-sse-kms-key-id k", /--s3-sse-kms-key-id was given/],
      ["run --to x --interval 1h", /at most 1m/],
      ["run --to x --schedule nightly", /five cron fields/],
      ["run --to x --status-listen 8080", /expected host:port/],
      [`verify --from ${FIXTURE} --at -1m`, /outside the restorable window/],
      [`verify --from ${FIXTURE} --at -1m --id x`, /give only one/],
      [`verify --from ${FIXTURE}/absent`, /absent has no backups/],
    ] as const;
    for (const [line, message] of cases) {
      const { code, err } = await rheactl(`backup ${line}`);
      assert.notEqual(code, 0, line);
      assert.match(err, message);
    }
  });
});
