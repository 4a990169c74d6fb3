import assert from "node:assert/strict";
import { VERSION } from "@rhea/common";
import { rheactl } from "./testing/command-run.js";

describe("the flag --version", () => {
  it("prints the version where there is no command", async () => {
    for (const line of ["--version", "-V", "--pd 127.0.0.1:1 --version"])
      assert.partialDeepStrictEqual(await rheactl(line), { code: 0, out: `${VERSION}\n` }, line);
  });

  it("never lets a command succeed without doing its work", async () => {
    const lines = [
      "scan --version",
      "del k -V",
      "--version del k",
      "keyspace list --version",
      "rolback k --version v1-1",
    ];
    for (const line of lines) assert.partialDeepStrictEqual(await rheactl(line), { code: 2, out: "" }, line);
    assert.match((await rheactl("put k v --version v1-1")).err, /--if-version/);
  });
});
