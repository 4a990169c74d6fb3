/** Walks every parameter, header and field of the routes that write, so that a new one cannot be left out. */
import assert from "node:assert/strict";
import type { TSchema } from "@sinclair/typebox";
import type { Route } from "../http/route.js";
import { useGateways } from "../testing/gateways.js";
import { ROUTES } from "./index.js";

/** An empty string is data here. */
const MAY_BE_EMPTY = new Set(["value", "valueBase64", "context"]);
const PUT = { key: "k", value: "new" };
/** For each field of an operation in a JSON body, a valid operation that has it. */
const OPERATIONS = [
  ...[{ key: "k" }, { keyBase64: "aw==" }].flatMap((key) => [
    key,
    ...[{ version: "v1-1" }, { value: "v" }, { valueBase64: "dg==" }, { absent: true }].map((one) => ({
      ...key,
      ...one,
    })),
  ]),
  ...[{ fencingToken: 1 }, { maxTtlMs: 1 }].map((condition) => ({ key: "k", ...condition })),
  ...[{ ttlMs: 1 }, { keepTtl: true }].map((ttl) => ({ ...PUT, ...ttl })),
  { rangeToken: "r" },
];

const fieldsOf = (schema: TSchema | undefined) =>
  Object.entries((schema?.["properties"] ?? {}) as Record<string, TSchema>);
const unsetValuesOf = (name: string): unknown[] => [null, {}, ...(MAY_BE_EMPTY.has(name) ? [] : [""])];

/** Bodies in which one field is unset. */
function bodiesOf({ body }: Route): object[] {
  return fieldsOf(body).flatMap(([name, schema]) => {
    const known = new Set(fieldsOf(schema["items"] as TSchema | undefined).map(([field]) => field));
    const operations = [...known].flatMap((field) => {
      const samples = OPERATIONS.filter((one) => field in one && Object.keys(one).every((other) => known.has(other)));
      assert.notEqual(samples.length, 0, `${name}.${field} needs a sample`);
      return samples.flatMap((sample) => unsetValuesOf(field).map((value) => [{ ...sample, [field]: value }]));
    });
    return [...unsetValuesOf(name), ...operations].map((value) => ({ [name]: value }));
  });
}

describe("an empty, null, mistyped or repeated part of a write @slow", function () {
  const start = useGateways(this);

  for (const route of ROUTES.filter(({ isWrite }) => isWrite))
    it(`is refused by ${route.method} ${route.path}`, async () => {
      const api = await start();
      await api.send("PUT /v1/kv/k?ttlMs=600000", "v");
      const { handle } = (await api.send(`POST /v1/locks/${route.operation}?leaseMs=1000`)).json;
      const valid = (name: string, { type, const: only }: TSchema): string =>
        `${name}=${name === "handle" ? handle : String(only ?? (type === "boolean" ? true : 1_000))}`;
      const parameters = Object.entries(route.query ?? {});
      const required = parameters.filter(([, schema]) => !(Symbol.for("TypeBox.Optional") in schema));
      const lineOf = (key: string, name = "", ...pairs: string[]): string => {
        const others = required.filter(([one]) => one !== name).map((one) => valid(...one));
        return `${route.method} ${route.path.replace("{key}", key)}?${[...others, ...pairs].join("&")}`;
      };
      const refuses = async (reason: RegExp, ...request: Parameters<typeof api.send>): Promise<void> => {
        const { status, json } = await api.send(...request);
        assert.equal(status, 400, JSON.stringify(request));
        assert.match(json.detail, reason, JSON.stringify(request));
      };

      if (route.path.endsWith("{key}")) await refuses(/key is empty/, lineOf(""));
      for (const [name, schema] of parameters) {
        await refuses(/twice/, lineOf("k", name, valid(name, schema), valid(name, schema)));
        if (MAY_BE_EMPTY.has(name)) continue;
        for (const text of ["", "undefined", "null"]) await refuses(RegExp(name), lineOf("k", name, `${name}=${text}`));
      }
      for (const name of [...Object.keys(route.headers ?? {}), "Idempotency-Key"]) {
        const body =
          route.body === undefined
            ? undefined
            : JSON.stringify(route.operation === "deletePrefix" ? { prefix: "k" } : {});
        await refuses(RegExp(name), lineOf("k"), body, { [name]: "" });
        const { status } = await api.send(lineOf("k"), body, { [name]: '""' });
        assert.ok(status === 400 || status === 412, `${name}: ${status}`);
      }
      for (const body of bodiesOf(route)) await refuses(/./, lineOf("k"), JSON.stringify(body));
      assert.equal(String((await api.send("GET /v1/kv/k")).bytes), "v");
    });
});
