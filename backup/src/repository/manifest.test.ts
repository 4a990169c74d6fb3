import assert from "node:assert/strict";
import * as fc from "fast-check";
import { RheaError } from "@rhea/common";
import { archiveFixture } from "../testing/archive-fixture.js";
import { parseManifest } from "./manifest.js";

async function base() {
  const { newWriter, point } = archiveFixture();
  const { entry, content } = await point(newWriter());
  return { text: content.toString(), parse: (text: string) => parseManifest(entry, Buffer.from(text)) };
}

describe("parseManifest", () => {
  it("says what is wrong", async () => {
    const { text, parse } = await base();
    const cases = [
      ['"format":1', '"format":2', /has format 2.*newer rheactl/],
      ['"revision":2', '"revision":-2', /updates\[0\].revision/],
      ['"name":"data', '"name":"../data', /objects\[0\].name/],
      ['"clusterId":7', '"clusterId":8', /does not match its name/],
      ['"end":"m"', '"end":"n"', /overlap/],
      ["[[0,0,", "[[0,999,", /outside its object/],
      ["\n", "", /JSON/],
    ] as const;
    for (const [from, to, message] of cases) assert.throws(() => parse(text.replace(from, to)), message);
  });

  it("names the manifest whichever field is malformed", async () => {
    const { text, parse } = await base();
    const fields = ["", ...Array.from(text.matchAll(/"(\w+)":/g), ([, name]) => name)];
    await fc.assert(
      fc.property(fc.constantFrom(...fields), fc.jsonValue({ maxDepth: 2 }), (field, replacement) => {
        const changed: unknown = JSON.parse(text, (name, value: unknown) => (name === field ? replacement : value));
        try {
          return parse(`${JSON.stringify(changed)}\n`).updates.every(({ revision }) => Number.isInteger(revision));
        } catch (error) {
          return error instanceof RheaError && error.message.includes("manifests/7-");
        }
      }),
    );
  });
});
