import assert from "node:assert/strict";
import { Transcript } from "./transcript.js";

describe("a transcript", () => {
  it("rejects changed, missing and extra output", () => {
    const matches = (output: string) => new Transcript().matches("a  1.5 ...\n...\nb\n", output);
    for (const output of ["a 1.5 s\nb", "a\t1.5 s\nx\ny\nb\n"]) assert.ok(matches(output), output);
    for (const output of ["a 125 s\nb", "a 1.5 s", "a 1.5 s\nb\nc", ""]) assert.ok(!matches(output), output);
  });

  it("gives a command only the values that the run has printed", () => {
    const transcript = new Transcript();
    assert.throws(() => transcript.localize("kill -9 11922"), /no earlier output shows 11922/);
    assert.ok(transcript.matches("store 11922 127.0.0.1:7410", "store 87 127.0.0.1:40001"));
    assert.equal(transcript.localize("kill -9 11922 # 127.0.0.1:7410"), "kill -9 87 # 127.0.0.1:40001");
  });
});
