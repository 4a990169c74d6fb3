import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import protobuf from "protobufjs";
import * as api from "./index.js";
import type { Method } from "./methods.js";

const schema = protobuf.loadSync(fileURLToPath(new URL("../rhea/services.proto", import.meta.url))).resolveAll();
const declared = (schema.lookup("rhea") as protobuf.Namespace).nestedArray
  .filter((item) => item instanceof protobuf.Service)
  .flatMap((service) => service.methodsArray.map((rpc) => ({ path: `/rhea.${service.name}/${rpc.name}`, rpc })));
const served = Object.entries(api)
  .filter(([name]) => name.endsWith("Methods"))
  .flatMap(([, table]) => Object.values(table as Record<string, Method<never, never, object, object>>))
  .filter(({ callers }) => callers.includes("client"));

describe("services.proto", () => {
  it("has every method that a user may call and no other, with its kind and its messages", () => {
    // An empty message decodes to all its fields.
    const empty = new Uint8Array();
    const fields = (type: protobuf.Type | null) => Object.keys(type?.fields ?? {}).sort();
    const said = declared.map(({ path, rpc }) => [
      path,
      [rpc.requestStream === true, rpc.responseStream === true],
      fields(rpc.resolvedRequestType),
      fields(rpc.resolvedResponseType),
    ]);
    const real = served.map((method) => [
      method.path,
      [method.kind === "stream", method.kind === "stream"],
      Object.keys(method.decodeRequest(empty)).sort(),
      Object.keys(method.decodeResponse(empty)).sort(),
    ]);
    assert.deepEqual(said.sort(), real.sort());
  });
});

describe("the native protos", () => {
  it("name one Go package, without which protoc-gen-go refuses them", () => {
    const folder = new URL("../rhea/", import.meta.url);
    for (const name of readdirSync(folder))
      assert.match(readFileSync(new URL(name, folder), "utf8"), /^option go_package = "rheakv.io\/rheapb";$/m, name);
  });
});
