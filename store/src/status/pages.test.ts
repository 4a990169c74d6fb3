import assert from "node:assert/strict";
import { Durations } from "@rhea/common";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { createPages } from "./pages.js";

describe("status pages of a store that starts", () => {
  it("say that it lives, that it is not ready, and what it is at", async () => {
    let phase = "opening its data";
    const pages = createPages(
      () => undefined,
      createVirtualEnv(),
      () => phase,
      { refusals: new Map(), loopLag: new Durations(), cpuSeconds: () => 0, residentBytes: () => 0 },
    );
    const page = (path: string) => pages[path]?.("");
    assert.equal((await page("/livez"))?.status, 200);
    assert.deepEqual(await page("/readyz"), { status: 503, body: "starting: opening its data\n" });
    phase = "recovering its log, segment 2 of 7";
    assert.match((await page("/readyz"))?.body ?? "", /segment 2 of 7/);
    assert.equal((await page("/metrics"))?.status, 503);
  });
});
