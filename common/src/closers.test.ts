import assert from "node:assert/strict";
import { Closers } from "./closers.js";

describe("closers", () => {
  it("close everything in reverse, also after a failure, and throw the first", async () => {
    const closers = new Closers();
    const closed: string[] = [];
    closers.add(() => closed.push("server"));
    for (const name of ["engine", "log"]) closers.add(() => Promise.reject(new Error(name)));
    closers.add(() => closed.push("client"));
    await assert.rejects(closers.close(), { message: "log" });
    assert.deepEqual(closed, ["client", "server"]);
  });
});
