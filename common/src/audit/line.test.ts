import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { fromLatin1, toLatin1 } from "../bytes.js";
import { auditActorOf, type AuditEvent } from "./event.js";
import { auditLine } from "./line.js";

const PUT: AuditEvent = { api: "native", user: "ada", address: "10.0.0.1:5", operation: "put", outcome: "ok" };
const lineOf = (event: Partial<AuditEvent>) => auditLine({ ...PUT, ...event }, "s", 0);
const parsed = (event: Partial<AuditEvent>) =>
  JSON.parse(lineOf(event)) as { keys: string[]; omitted?: unknown; details?: unknown };
const percentDecoded = (text = "") =>
  fromLatin1(toLatin1(Buffer.from(text)).replace(/%(..)/g, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))));

describe("an audit line", () => {
  it("shows text keys as they are, and escapes percent signs and invalid UTF-8", () => {
    const keys = [Buffer.from("app/größe"), Buffer.from("%FF"), Buffer.of(97, 255)];
    assert.deepEqual(parsed({ keys }).keys, ["app/größe", "%25FF", "a%FF"]);
  });

  it("gives back any key, on one line", () => {
    const alphabet = Buffer.from('%25F.\n\r\0"\\é\ufeff😀');
    for (let seed = 0; seed < 2_000; seed++) {
      const random = createHash("sha256")
        .update(String(seed))
        .digest()
        .subarray(0, seed % 9);
      const key = Buffer.from(seed % 2 === 0 ? random : random.map((byte) => alphabet[byte % alphabet.length] ?? 0));
      assert.doesNotMatch(lineOf({ keys: [key] }), /[\r\n]/);
      assert.deepEqual(percentDecoded(parsed({ keys: [key] }).keys[0]), key, `seed ${seed}`);
    }
  });

  it("covers the keys that do not fit with a range", () => {
    const names = Array.from({ length: 10_000 }, (_, at) => `key/${99_999 - at}`);
    const { keys, omitted } = parsed({ keys: names.map((name) => Buffer.from(name)) });
    assert.deepEqual(keys, names.slice(0, 5_461));
    assert.deepEqual(omitted, { count: 4_539, start: "key/90000", end: `${names[5_461]}\0` });
  });

  it("is bounded whatever the client sends", () => {
    const [key, name] = [Buffer.alloc(100_000), "\0".repeat(100_000)];
    const event = { keys: [key, key, key, key], user: name, claimedUser: name, keyspace: name, details: { name } };
    assert.ok(lineOf(event).length < 200 << 10);
    assert.equal(parsed(event).keys[0], `${"\0".repeat(4_096)}%...`);
    assert.deepEqual(parsed(event).details, { truncated: true });
  });

  it("has one form for each address", () => {
    const addresses = ["10.0.0.1:5", "::ffff:10.0.0.1:5", "::1:5", "[::1]:5"].map(
      (remote) => auditActorOf({ remote }).address,
    );
    assert.deepEqual(addresses, ["10.0.0.1:5", "10.0.0.1:5", "[::1]:5", "[::1]:5"]);
  });

  it("escapes Unicode line separators and terminal controls, within its size limit", () => {
    const text = "\u2028\u2029\u0085\u009b\u007f";
    const event = { keys: [Buffer.from(text)], user: text, details: { text } };
    assert.match(lineOf(event), /^[ -~]+$/);
    assert.deepEqual(parsed(event).keys, [text]);
    assert.ok(lineOf({ keys: Array.from({ length: 16 }, () => Buffer.alloc(4_096, 127)) }).length < 200 << 10);
  });
});
