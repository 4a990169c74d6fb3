import assert from "node:assert/strict";
import * as fc from "fast-check";
import { stringify } from "yaml";
import { RheaError } from "../errors.js";
import { parseYaml } from "./yaml.js";

const values = (content: string | Uint8Array): unknown[] => parseYaml("f", content).map(({ value }) => value);

describe("parseYaml", () => {
  it("reads the same documents in every encoding and with every line end @slow", async () => {
    const documents = fc.array(fc.array(fc.oneof(fc.integer(), fc.stringMatching(/^[a-zé#:]+(\n[a-z#]+)?$/))), {
      maxLength: 3,
    });
    await fc.assert(
      fc.property(
        documents,
        fc.constantFrom("\n", "\r\n", "\r"),
        fc.constantFrom("utf8", "utf16le"),
        (all, end, encoding) => {
          const text = `\ufeff# comment\n---\n${all.map((one) => `${stringify(one)}---\n`).join("")}`;
          assert.deepEqual(values(Buffer.from(text.replaceAll("\n", end), encoding)), all);
        },
      ),
    );
  });

  it("refuses Latin-1", () =>
    assert.throws(() => values(Buffer.from("a: café", "latin1")), /f: the file is not UTF-8/));

  it("keeps a no-break space between words, in quotes and in a block", () => {
    assert.deepEqual(values('- a\u00a0b\n- "a\u00a0"\n- |-\n  \u00a0a\n'), [["a\u00a0b", "a\u00a0", "\u00a0a"]]);
  });

  it("names an invisible character at the end of a value", () => {
    assert.throws(() => values("a: |\n  b\nc: d\u200b\n"), /f:3:4: .*U\+200B/);
  });

  it("resolves merge keys", () => {
    assert.deepEqual(values("- &x { a: 1, b: 1 }\n- { <<: *x, b: 2 }"), [
      [
        { a: 1, b: 1 },
        { a: 1, b: 2 },
      ],
    ]);
  });

  it("reads any bytes or refuses them by name", async () => {
    const syntax = fc.stringMatching(/^[-a:#&*!|>%?<"'[\]{}, \n\r\té]*$/).map((text) => Buffer.from(text, "latin1"));
    await fc.assert(
      fc.property(fc.oneof(syntax, fc.uint8Array()), (bytes) => {
        try {
          return Array.isArray(values(bytes));
        } catch (error) {
          return error instanceof RheaError && /^f(:\d+:\d+)?: /.test(error.message);
        }
      }),
    );
  });
});
