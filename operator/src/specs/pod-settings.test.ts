import assert from "node:assert/strict";
import type { RheaCluster } from "../api/index.js";
import { describeDifference, podSettingsOf, parsePodSettings } from "./pod-settings.js";

function podSettings(spec: Partial<RheaCluster["spec"]>, image?: string) {
  return podSettingsOf({ spec: { stores: { replicas: 3 }, ...spec } }, "store", image);
}

describe("what the user asked for", () => {
  it("does not depend on the order in which it is written", () => {
    const one = podSettings({ stores: { replicas: 3, resources: { requests: { cpu: "1", memory: "1Gi" } } } });
    const other = podSettings({ stores: { replicas: 3, resources: { requests: { memory: "1Gi", cpu: "1" } } } });
    assert.equal(describeDifference(one, "rhea:1", other), undefined);
  });

  it("does not hold what takes no restart", () => {
    const before = podSettings({});
    const after = podSettings({ stores: { replicas: 9, topologyKeys: ["rack"] }, config: { logLevel: "debug" } });
    assert.equal(describeDifference(before, "rhea:1", after), undefined);
  });

  it("restarts stores and PD when the audit log is switched on or off", () => {
    for (const component of ["store", "pd"] as const) {
      const of = (audit: object) => podSettingsOf({ spec: { stores: { replicas: 3 }, audit } }, component, undefined);
      assert.equal(describeDifference(of({}), "rhea:1", of({ enabled: false })), undefined);
      assert.equal(describeDifference(of({}), "rhea:1", of({ enabled: true })), "audit.enabled default -> true");
      assert.equal(describeDifference(of({ enabled: true }), "rhea:1", of({})), "audit.enabled true -> default");
      const [writes, all] = [of({ enabled: true }), of({ enabled: true, reads: true })];
      assert.equal(describeDifference(all, "rhea:1", writes), "audit.reads true -> default");
      assert.ok(!("audit.reads" in writes));
    }
  });

  it("holds where procedures come from", () => {
    const differenceTo = (procedures: object) =>
      describeDifference(podSettings({}), "rhea:1", podSettings({ procedures }));
    assert.equal(differenceTo({ configMap: "bank-1" }), "procedures.configMap default -> bank-1");
    assert.equal(differenceTo({ paths: ["/a", "/b"] }), "procedures default -> /a,/b");
    assert.equal(differenceTo({ paths: [] }), undefined);
  });

  const cases: readonly {
    readonly name: string;
    readonly made: Readonly<Record<string, string>> | undefined;
    readonly image: string;
    readonly wanted: Readonly<Record<string, string>>;
    readonly says: string | undefined;
  }[] = [
    {
      name: "a pod keeps its image while the user names none",
      made: { image: "rhea:1" },
      image: "rhea:1",
      wanted: {},
      says: undefined,
    },
    {
      name: "an image that the user names replaces another",
      made: { image: "rhea:1" },
      image: "rhea:1",
      wanted: { image: "rhea:2" },
      says: "image rhea:1 -> rhea:2",
    },
    {
      name: "an image that a webhook put in the place of the wanted one stays",
      made: { image: "rhea:1" },
      image: "mirror/rhea:1",
      wanted: { image: "rhea:1" },
      says: undefined,
    },
    {
      name: "a pod that was made for any image stays when the user names the one that it runs",
      made: {},
      image: "rhea:1",
      wanted: { image: "rhea:1" },
      says: undefined,
    },
    {
      name: "a key that an older operator did not know counts as not set",
      made: { image: "rhea:1" },
      image: "rhea:1",
      wanted: { newKey: "" },
      says: undefined,
    },
    {
      name: "such a key restarts once the user sets it",
      made: { image: "rhea:1" },
      image: "rhea:1",
      wanted: { newKey: "5" },
      says: "newKey default -> 5",
    },
    {
      name: "without an annotation only the image is compared",
      made: undefined,
      image: "rhea:1",
      wanted: { image: "rhea:1", resources: "{}" },
      says: undefined,
    },
  ];
  for (const { name, made, image, wanted, says } of cases) {
    it(name, () => assert.equal(describeDifference(made, image, wanted), says));
  }

  it("takes a damaged annotation for none", () => {
    for (const text of ["", "{", "[]", "null", '{"a":1}']) assert.equal(parsePodSettings(text), undefined, text);
    assert.deepEqual(parsePodSettings('{"a":"1"}'), { a: "1" });
  });
});
