import assert from "node:assert/strict";
import { MESSAGES, PutRequest } from "@rhea/proto/etcd";
import { createRandom, type SimRandom } from "@rhea/testkit";
import { EtcdError } from "../status.js";
import { fromJson } from "./from-json.js";
import { JsonSplitter } from "./json-splitter.js";
import { SCHEMAS, schemaOf, type Field, type MessageName, type Schema } from "./schema.js";
import { toJson } from "./to-json.js";

const NAMES = Object.keys(MESSAGES) as MessageName[];
const newRandom = () => createRandom(Number(process.env["RHEA_TEST_SEED"]));

/** In canonical form: no field has its default value. */
function randomMessage(random: SimRandom, schema: Schema, depth = 0): object {
  const valueOf = ({ type, enumNames }: Field): unknown => {
    const nested = SCHEMAS.get(type);
    if (nested !== undefined) return randomMessage(random, nested, depth + 1);
    if (enumNames !== undefined) return random.pick(enumNames.slice(1));
    if (type === "bytes") return random.bytes(1 + random.int(200)).toString("base64");
    if (type === "string") return random.pick(['"}', "\\", "ü\n{[", '" 12345678901234567890']);
    if (type === "int64") return String(random.bytes(8).readBigInt64BE() | 1n);
    if (type === "uint64") return String(random.bytes(8).readBigUInt64BE() | 1n);
    return type === "bool" ? true : 1 + random.int(1e9);
  };
  const fields = [...schema.byNumber.values()].filter(() => depth < 4 && random.chance(0.6));
  return Object.fromEntries(
    fields.map((field) => [field.name, field.isRepeated ? [valueOf(field), valueOf(field)] : valueOf(field)]),
  );
}

function split(body: Buffer, pieceBytes = Infinity): string[] {
  const splitter = new JsonSplitter(1 << 20);
  const texts: string[] = [];
  for (let at = 0; at < body.length;) {
    const { text, consumed } = splitter.read(body.subarray(at, at + pieceBytes));
    if (text !== undefined) texts.push(text);
    at += consumed;
  }
  return texts;
}

describe("the gateway's JSON", () => {
  it("survives a round trip through protobuf, however the body is split @slow", () => {
    const random = newRandom();
    for (const schema of SCHEMAS.values()) {
      const messages = Array.from({ length: 10 }, () => randomMessage(random, schema));
      const body = Buffer.from(messages.map((message) => JSON.stringify(message)).join(random.pick(["", " \r\n"])));
      const texts = split(body, 1 + random.int(50)).map((text) => [...toJson(schema, fromJson(schema, text))].join(""));
      assert.deepEqual(JSON.parse(`[${texts.join()}]`), messages);
    }
  });

  it("fails only with INVALID_ARGUMENT when it is damaged @slow", () => {
    const random = newRandom();
    let refused = 0;
    for (let round = 0; round < 1_000; round++) {
      const schema = schemaOf(random.pick(NAMES));
      const body = Buffer.from(JSON.stringify(randomMessage(random, schema)));
      body[random.int(body.length)] = random.pick([...Buffer.from('{}[]",:\\-.e0 \0')]);
      try {
        for (const text of split(body)) fromJson(schema, text);
      } catch (error) {
        assert.ok(error instanceof EtcdError && error.code === 3, String(error));
        refused++;
      }
    }
    assert.ok(refused > 100);
  });

  it("keeps every digit of a 64-bit number", () => {
    assert.equal(
      PutRequest.decode(fromJson(schemaOf("PutRequest"), '{"lease": 9223372036854775807}')).lease,
      2n ** 63n - 1n,
    );
  });

  it("cannot set the fields that stores use among themselves", () => {
    assert.equal(fromJson(schemaOf("WatchCreateRequest"), '{"keeping": {}}').length, 0);
  });

  for (const [what, body, expected] of [
    ["an integer out of range", '{"compare": [{"lease": 9223372036854775808}]}', /lease: expected an integer/],
    ["a fraction", '{"compare": [{"version": 1.5}]}', /version: expected an integer/],
    ["an object for a list", '{"compare": {}}', /compare: expected an array/],
    ["null in a list", '{"compare": [null]}', /compare: expected an object/],
    ["too deep a nesting", '{"a":'.repeat(600), /too large/],
    ["too many members", `{"a": [${"0,".repeat(70_000)}`, /too large/],
  ] as const) {
    it(`is refused with ${what}`, () => {
      assert.throws(() => split(Buffer.from(body)).map((text) => fromJson(schemaOf("TxnRequest"), text)), expected);
    });
  }
});
