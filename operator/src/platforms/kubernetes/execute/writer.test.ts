import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { RESOURCES, type Secret } from "../../../kube/index.js";
import { buildSecret, buildVolumeClaim, labelsOf, ownedBy } from "../../../specs/index.js";
import { makeFixture, metadataOf } from "../testing/platform-fixture.js";

describe("deleting an object", () => {
  const pod = { metadata: metadataOf("demo-pd-0", { uid: "u1", resourceVersion: "7" }) };

  const remove = async (answer: () => Promise<"gone">) => {
    const asked: unknown[] = [];
    const { kube, writer } = makeFixture();
    kube.delete = (_resource, _key, options) => {
      asked.push(options?.preconditions);
      return answer();
    };
    return { removal: await writer.remove(RESOURCES.pods, pod), asked };
  };

  it("asks for exactly what was seen", async () => {
    const { removal, asked } = await remove(() => Promise.resolve("gone"));
    assert.deepEqual([removal, asked], ["gone", [{ uid: "u1", resourceVersion: "7" }]]);
  });

  it("does not count as done where the object has changed: the pod may run by now", async () => {
    const { removal } = await remove(() => Promise.reject(new RheaError("KUBE_CONFLICT", "changed")));
    assert.equal(removal, "changed");
  });
});

describe("an object that has a name which the operator wants", () => {
  const labels = labelsOf({ name: "demo" });
  const certificate = {
    apiVersion: "cert-manager.io/v1",
    kind: "Certificate",
    name: "demo",
    uid: "c",
    controller: true,
  };
  for (const [whose, metadata, isOurs] of [
    ["nobody's", {}, false],
    ["another cluster's", { ownerReferences: ownedBy({ name: "demo-user", uid: "other" }) }, false],
    ["another controller's, with our labels", { labels, ownerReferences: [certificate] }, false],
    ["ours and has lost its labels", { ownerReferences: ownedBy({ name: "demo", uid: "cluster-1" }) }, true],
    ["ours and has lost its owner", { labels }, true],
  ] as const) {
    it(`is ${isOurs ? "written and deleted" : "left alone"} where it is ${whose}`, async () => {
      const fixture = makeFixture();
      const live = { metadata: { name: "demo-client", namespace: "ns", ...metadata } } as Secret;
      fixture.put(RESOURCES.secrets, live);
      for (const write of [
        () => fixture.writer.apply(RESOURCES.secrets, buildSecret(fixture.objects().identity, "demo-client", {})),
        () => fixture.writer.remove(RESOURCES.secrets, live),
      ])
        await (isOurs ? write() : assert.rejects(write, /Secret ns\/demo-client already exists and does not belong/));
      assert.equal(fixture.writes.length, isOurs ? 2 : 0);
    });
  }
});

describe("a volume claim of a wanted name, without labels and owner", () => {
  for (const isOurs of [true, false]) {
    it(isOurs ? "gets its labels back if it says that it holds our data" : "is left alone if it does not", async () => {
      const fixture = makeFixture();
      const { identity } = fixture.objects();
      const claim = buildVolumeClaim(identity, "store", "demo-store-0", "data", { size: "1Gi" }, false);
      fixture.put(RESOURCES.persistentVolumeClaims, {
        ...claim,
        metadata: { ...claim.metadata, labels: {}, ...(!isOurs && { annotations: {} }) },
      });
      const making = fixture.writer.create(RESOURCES.persistentVolumeClaims, claim);
      await (isOurs ? making : assert.rejects(making, /PersistentVolumeClaim .* does not belong/));
      assert.equal(
        fixture.writes.some((write) => write.startsWith("patch")),
        isOurs,
      );
    });
  }
});
