/** examples/app works as its README says, and serves no other pod. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { image, until, useLane, type Pod } from "../harness/index.js";

const read = (file: string) => readFileSync(new URL(`../../../examples/${file}`, import.meta.url), "utf8");

describe("the example application", () => {
  const lane = useLane({ operator: true });
  const apply = (text: string, ...flags: string[]) =>
    lane.kubectl(["apply", ...flags, "-f", "-"], { input: text.replaceAll(/image: rhea:.*/g, `image: ${image()}`) });
  const waitFor = (...args: string[]) => lane.kubectl([...args, "--timeout=120s"], { timeoutMs: 130_000 });

  it("gets a user, and its Job reads what it has written", async () => {
    await apply(read("rheacluster.yaml"));
    await lane.rheaCluster("demo").untilReady(120_000);
    const [, flags = "", user = ""] = /kubectl apply (.*) -f - <<END\n([^]*)END/.exec(read("app/README.md")) ?? [];
    await apply(user, ...flags.split(" "));
    await apply(read("app/job.yaml"));
    await waitFor("wait", "--for=condition=Complete", "job/rhea-hello");
    assert.match(await lane.kubectl(["logs", "job/rhea-hello"]), /hello/);
  });

  it("serves its prefix through a port-forward, and nothing on the pod's address", async () => {
    await apply(read("app/app.yaml"));
    await waitFor("rollout", "status", "deployment/rhea-app");
    const forward = spawn("kubectl", ["--namespace", lane.namespace, "port-forward", "deployment/rhea-app", ":8080"]);
    try {
      let said = "";
      forward.stdout.on("data", (text) => (said += String(text)));
      const address = await until("the port-forward", async () => /127\.0\.0\.1:\d+/.exec(said)?.[0], 30_000);
      assert.equal((await fetch(`http://${address}/user/1`, { method: "PUT", body: "Ada" })).status, 204);
    } finally {
      forward.kill();
    }
    assert.equal(String(await (await lane.rheaCluster("demo").connect()).get("app/user/1")), "Ada");
    const [pod] = await lane.list<Pod>("Pod", "app.kubernetes.io/name=rhea-app");
    const { out } = await lane.run("neighbour", ["node", "-e", `fetch("http://${pod?.status?.podIP ?? ""}:8080/")`]);
    assert.match(out, /ECONNREFUSED/);
  });
});
