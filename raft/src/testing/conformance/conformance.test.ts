import assert from "node:assert/strict";
import { OWN_TRANSCRIPTS, publishedTranscripts, runConformance } from "./index.js";

function check(path: string): void {
  const { files } = runConformance([path]);
  assert.ok(files.length > 0, `no transcripts in ${path}`);
  for (const file of files) {
    assert.ok("kind" in file, `${file.path} is no transcript`);
    const { failure } = file;
    if (failure !== undefined)
      assert.equal(failure.actual, failure.expected, `${file.path}:${failure.line} ${failure.command}`);
  }
}

describe("conformance", () => {
  it("our own transcripts come out as written", () => {
    check(OWN_TRANSCRIPTS);
  });

  it("etcd's published transcripts come out unchanged (needs RAFT_TESTDATA)", function () {
    const path = publishedTranscripts();
    if (path === undefined) {
      console.log("      skipped: set RAFT_TESTDATA to a checkout of etcd-io/raft");
      return this.skip();
    }
    check(path);
  });
});
