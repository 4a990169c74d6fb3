import assert from "node:assert/strict";
import { inspect } from "node:util";
import { RheaError } from "@rhea/common";
import { createRandom } from "@rhea/testkit";
import { dataDocuments, readManifests } from "@rhea/resources";
import { parseManifests } from "./cluster-file.js";

const head = (kind: string) => `---\napiVersion: rheakv.io/v1alpha1\nkind: ${kind}\nmetadata: { name: app }\nspec:\n`;
const data = (field: string) => `${head("RheaData")}  clusterName: demo\n  prefix: app/\n  ${field}\n`;
const withSecret = (body: string, metadata = "name: db") =>
  `${data("sources: [{ secretRef: { name: db } }]")}---\napiVersion: v1\nkind: Secret\nmetadata: { ${metadata} }\n${body}\n`;
const read = (text: string) => dataDocuments(readManifests("f.yaml", text));

describe("RheaData documents", () => {
  const refused = [
    ["an unquoted number", data("data: { a: 1.10 }"), /f.yaml:8:14: .*wanted text/],
    ["a missing value", data("data: { a: }"), /wanted text/],
    ["a key that YAML reads as another number", data("data: { 1.10: a }"), /this key is not text/],
    ["an unknown tag", data("data: { a: !vault path }"), /tags are not supported/],
    ["a binary tag", data("data: { a: !!binary YQ== }"), /tags are not supported/],
    ...["{ enum: [on] }", "{ properties: { y: {} } }", "{ maximum: 010 }", "{ maximum: 1_000 }"].map(
      (schema) =>
        [`the schema ${schema}`, data(`values: [{ keys: a, schema: ${schema} }]`), /kubectl reads.*quotes/] as const,
    ),
    ["an alias of such a word", data("data: { a: &a no }\n  values: [{ keys: *a, schema: {} }]"), /kubectl reads no/],
    ["an empty source", data("sources: [{}]"), /exactly one of/],
    ["a document without data or sources", data(""), /to delete all keys, write sources: \[\]/],
    ["a source whose entries are unset", withSecret("data:"), /for no entries, write data: \{\}/],
    ["a duplicate", data("sources: []").repeat(2), /defined twice/],
    ["a number in a Secret", withSecret("stringData: { a: 0123 }"), /Secret\/db: this value is not text/],
    ["bad base64", withSecret("data: { a: hunter2 }"), /not base64/],
    ["a misspelt field of a source", withSecret("stringdata: { a: b }"), /unknown field/],
    ["an encrypted Secret", withSecret("sops: {}"), /decrypt it first/],
  ] as const;
  for (const [what, text, message] of refused) it(`refuse ${what}`, () => assert.throws(() => read(text), message));

  it("keep text as it is written", () => {
    assert.deepEqual(read(data('data: { 404: "1.10", <<: { b: !!str 010 } }'))[0]?.spec.data, {
      404: "1.10",
      b: "010",
    });
  });

  it("use no source of another namespace", () => {
    assert.deepEqual(read(withSecret("", "name: db, namespace: other"))[0]?.sources, [undefined]);
  });

  it("must belong to the cluster of their file", () => {
    const text = `${head("RheaCluster")}  stores: { replicas: 3 }\n${data("sources: []")}`;
    assert.throws(
      () => parseManifests("f.yaml", text),
      /clusterName is "demo", but this file describes RheaCluster\/app/,
    );
  });

  it("never quote a badly written Secret value @slow", () => {
    const random = createRandom(Number(process.env["SEED"] ?? 1));
    const pieces = [..."* & ! | > % @ ` \" ' \\ { } [ ] , ? #".split(" "), ": ", " ", "\n", "\n---\n", ""];
    let refusals = 0;
    for (let round = 0; round < 300; round++) {
      const value = `${random.pick(pieces)}hunter${random.pick(pieces)}hunter${random.pick(pieces)}`;
      try {
        read(withSecret(`${random.pick(["data", "stringData"])}:\n  password: ${value}`));
      } catch (error) {
        refusals++;
        assert.equal(RheaError.from(error).code, "INVALID_CONFIG", value);
        assert.doesNotMatch(inspect(error), /hunter/);
      }
    }
    assert.ok(refusals > 100);
  });
});
