import assert from "node:assert/strict";
import { ROUTES } from "../routes/index.js";
import { openApiDocument } from "./openapi.js";

describe("the OpenAPI document", () => {
  it("makes every integer 64 bits wide, unless it is known to be small", () => {
    const integers: Record<string, unknown>[] = [];
    JSON.stringify(openApiDocument(ROUTES, "https"), (_name, node: Record<string, unknown> | undefined) => {
      if (node?.["type"] === "integer") integers.push(node);
      return node;
    });
    const narrow = integers.filter(({ format, maximum }) => format !== "int64" && !(Number(maximum) < 2 ** 31));
    assert.deepEqual(
      new Set(narrow.map(({ description }) => description)),
      new Set(["The HTTP status.", "Seconds to wait.", "For a transaction: the index of a check that failed."]),
    );
  });
});
