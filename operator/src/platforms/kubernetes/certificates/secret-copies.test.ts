import assert from "node:assert/strict";
import { RESOURCES } from "../../../kube/index.js";
import { buildSecret, secretTexts } from "../../../specs/index.js";
import type { PlatformDeps } from "../deps.js";
import { ReconcilerState } from "../reconciler-state.js";
import { syncSecretCopies } from "./secret-copies.js";
import { makeFixture } from "../testing/platform-fixture.js";

const NAME = "demo-user-billing";

function setUp() {
  const api = makeFixture({ users: [{ name: "billing", grants: [], secretNamespaces: ["team"] }] });
  const reconcilerState = new ReconcilerState("cluster-1");
  let nowMs = 0;
  const deps = { ...api, isLeader: () => true, clock: { monotonicMs: () => nowMs } } as unknown as PlatformDeps;
  return {
    api,
    issue: (text: string) =>
      api.put(
        RESOURCES.secrets,
        buildSecret(api.objects().identity, NAME, { "tls.crt": text }, { "rheakv.io/copied-to": "team" }),
      ),
    request: (namespace: string, from: string) =>
      api.put(RESOURCES.secrets, { metadata: { name: NAME, namespace, annotations: { "rheakv.io/copy-from": from } } }),
    copied: () => secretTexts(api.get(RESOURCES.secrets, NAME, "team") ?? {})["tls.crt"],
    sync: (afterMs: number) => {
      nowMs += afterMs;
      return syncSecretCopies({ deps, reconcilerState, objects: api.objects() });
    },
  };
}

describe("the copy of a user's Secret", () => {
  it("follows a renewal at once, and is filled again after it was recreated", async () => {
    const { api, issue, request, copied, sync } = setUp();
    request("team", "ns/demo");
    for (const text of ["first", "renewed"]) {
      issue(text);
      assert.deepEqual([await sync(1), copied()], [[], text]);
    }
    await sync(15_000);
    assert.equal(api.writes.length, 2);
    request("team", "ns/demo");
    assert.deepEqual([await sync(15_000), copied()], [[], "renewed"]);
  });

  it("needs the consent of both namespaces, and reports a missing one without clearing Ready", async () => {
    const { api, issue, request, sync } = setUp();
    issue("first");
    request("unlisted", "ns/demo");
    const blocked = await sync(0);
    assert.match(blocked[0]?.reason ?? "", /must exist with the annotation rheakv.io\/copy-from: ns\/demo/);
    assert.equal(blocked[0]?.isRefusedWrite, undefined);
    request("team", "other/demo");
    assert.deepEqual([await sync(1), await sync(15_000), api.writes], [blocked, blocked, []]);
  });
});
