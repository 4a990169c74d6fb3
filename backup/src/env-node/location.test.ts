import assert from "node:assert/strict";
import { homedir } from "node:os";
import { resolve } from "node:path";
import * as fc from "fast-check";
import { parseLocation } from "./location.js";

describe("backup locations", () => {
  it("may be directories", () => {
    const cases = {
      "a/": "a",
      "~/a": `${homedir()}/a`,
      "file:///a%20b/": "/a b",
      "./gs:a": "gs:a",
      "at-12:00": "at-12:00",
    };
    for (const [text, path] of Object.entries(cases))
      assert.deepEqual(parseLocation(text), { kind: "directory", path: resolve(path) });
  });

  it("keep an S3 prefix as typed", async () => {
    await fc.assert(
      fc.property(fc.array(fc.stringMatching(/^[\w%+#@=é-]+$/)), fc.constantFrom("", "/"), (parts, end) => {
        const expected = { kind: "s3", bucket: "my.bucket", prefix: [...parts, ""].join("/") };
        assert.deepEqual(parseLocation(["s3://my.bucket", ...parts].join("/") + end), expected);
      }),
    );
  });

  it("are refused when mistyped", () => {
    const schemes = [
      "",
      "gs://b",
      "https://host/b",
      "s3:/b",
      "s3:b",
      "s3//b",
      " s3://b",
      '"s3://b"',
      "file://a/b",
      "file://",
    ];
    for (const text of [
      ...schemes,
      "s3://",
      "s3:///a",
      "s3://host:9000/b",
      "s3://b/../a",
      "s3://b/a?region=x",
      "a\r",
    ]) {
      assert.throws(() => parseLocation(text), { code: "INVALID_ARGUMENT" }, text);
    }
  });

  it("are quoted without credentials", () => {
    assert.throws(() => parseLocation("s3://id:se/cret@b/a?key=secret"), /"s3:\/\/\*{3}@b\/a\?\*{3}"/);
  });
});
