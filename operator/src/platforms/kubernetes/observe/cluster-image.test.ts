import assert from "node:assert/strict";
import { RESOURCES } from "../../../kube/index.js";
import { POD_SETTINGS_ANNOTATION } from "../../../specs/index.js";
import { currentImage, imageForPods, reportMixedImages } from "./cluster-image.js";
import { CLUSTERS } from "../deps.js";
import { makeFixture, metadataOf } from "../testing/platform-fixture.js";

/** Ready pods whose images a webhook has rewritten. The operator's default is `rhea:1`. */
function clusterOf(images: { pd: string; store: string }, patch: object = {}) {
  const fixture = makeFixture();
  fixture.edit(CLUSTERS, "demo", patch);
  for (const [name, image] of Object.entries(images)) {
    fixture.put(RESOURCES.pods, {
      metadata: metadataOf(`demo-${name}-0`, { annotations: { [POD_SETTINGS_ANNOTATION]: JSON.stringify({ image }) } }),
      spec: { containers: [{ name, image: `mirror/${image}` }] },
      status: { conditions: [{ type: "Ready", status: "True" }] },
    });
  }
  return fixture.objects();
}

describe("the image of a cluster", () => {
  it("is the requested one, also if the status is lost or an earlier operator recorded the rewritten one", () => {
    for (const status of [{}, { image: "mirror/rhea:0" }]) {
      const objects = clusterOf({ pd: "rhea:0", store: "rhea:0" }, { status });
      assert.deepEqual([imageForPods(objects), reportMixedImages(objects)], ["rhea:0", []]);
    }
  });

  it("is PD's if an earlier operator mixed versions, which is reported", () => {
    const objects = clusterOf({ pd: "rhea:0", store: "rhea:1" });
    assert.equal(imageForPods(objects), "rhea:0");
    assert.match(reportMixedImages(objects)[0]?.reason ?? "", /rhea:0, rhea:1.*spec\.version/);
  });

  it("is PD's if the version is removed during a rollout", () => {
    const objects = clusterOf({ pd: "rhea:2", store: "rhea:0" }, { status: { image: "rhea:0" } });
    assert.deepEqual([imageForPods(objects), currentImage(objects)], ["rhea:2", "rhea:2"]);
  });

  it("stays in the status until a rollout has reached every pod", () => {
    const objects = clusterOf(
      { pd: "rhea:2", store: "rhea:0" },
      { spec: { version: "2" }, status: { image: "rhea:0" } },
    );
    assert.deepEqual(
      [imageForPods(objects), currentImage(objects), reportMixedImages(objects)],
      ["rhea:2", "rhea:0", []],
    );
  });
});
