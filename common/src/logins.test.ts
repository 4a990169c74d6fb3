import assert from "node:assert/strict";
import * as fc from "fast-check";
import { authorOf, isAuthor, matchesSubject, personOf, personUri, subjectId } from "./logins.js";

const name = fc.oneof(
  fc.string({ unit: "binary", minLength: 1, maxLength: 50 }),
  fc.constantFrom("a", "ci: a", "ci:%20a", "ci:", "RheaData", "restore", "kubernetes: restore", "a (as b)"),
);
const identity = fc.record({ issuer: fc.constantFrom(undefined, "ci", "company"), name });

describe("logins", () => {
  it("gives different identities different authors, none of which passes for a RheaData or a restore", async () => {
    await fc.assert(
      fc.property(identity, identity, (one, other) => {
        assert.ok(isAuthor(authorOf(one)));
        assert.doesNotMatch(`${authorOf(one)} (as user)`, /^(?:RheaData|restore) /);
        assert.equal(authorOf(one) === authorOf(other), one.issuer === other.issuer && one.name === other.name);
      }),
    );
  });

  it("reads back the person of a certificate, whatever the name and group hold", async () => {
    await fc.assert(
      fc.property(name, fc.string({ maxLength: 8 }), (text, group) => {
        const person = { name: text, groups: [group] };
        assert.deepEqual(personOf(`URI:rhea://1/person/a, URI:${personUri(person) ?? ""}`), person);
      }),
    );
  });

  it("matches a claim by its whole value or an item of its list", () => {
    const matches = (wanted: string, id: unknown): boolean =>
      matchesSubject({ issuer: "ci", claims: { id: wanted } }, { issuer: "ci", name: "a", groups: [], claims: { id } });
    assert.deepEqual([matches("7", 7), matches("true", true), matches("a", ["b", "a"])], [true, true, true]);
    assert.ok(!matches("a", "ab") && !matches("undefined", undefined) && !matches("null", null) && !matches("", ""));
  });

  it("derives a subject's id from its content, in any order", () => {
    const id = subjectId({ issuer: "ci", claims: { a: "1", b: "2" } });
    assert.equal(subjectId({ claims: { b: "2", a: "1" }, issuer: "ci", user: undefined }), id);
    assert.notEqual(subjectId({ issuer: "ci", claims: { a: "1" } }), id);
  });
});
