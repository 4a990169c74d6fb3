// The fields of the custom resources, as a reference page.
import { readFileSync, readdirSync } from "node:fs";
import { parse } from "yaml";
import { code, page, prose, range, table } from "./markdown.mjs";

/** @typedef {Record<string, any>} Schema a node of an OpenAPI schema */
/** @typedef {{ path: string, schema: Schema, isRequired: boolean }} Field */

const FOLDER = new URL("../../crds/", import.meta.url);

/** @type {{ kind: string, shortNames?: string[], apiVersion: string, root: Schema }[]} */
const RESOURCES = readdirSync(FOLDER)
  .filter((file) => file.endsWith(".yaml"))
  .sort()
  .flatMap((file) => {
    const { group, names, versions } = parse(readFileSync(new URL(file, FOLDER), "utf8"), { merge: true }).spec;
    return versions.map((/** @type {Schema} */ { name, schema }) => ({
      ...names,
      apiVersion: `${group}/${name}`,
      root: schema.openAPIV3Schema,
    }));
  });

/** @type {(parent: Schema, prefix?: string) => Field[]} */
const fieldsOf = (parent, prefix = "") =>
  Object.entries(parent.properties ?? {}).flatMap(([name, schema]) => [
    { path: prefix + name, schema, isRequired: parent.required?.includes(name) === true },
    ...fieldsOf(schema.items ?? schema, `${prefix}${name}${schema.items ? "[]" : ""}.`),
  ]);

/** @type {(schema: Schema) => string[]} the values of an enumeration, else the types */
function accepted(schema) {
  if (schema["x-kubernetes-int-or-string"]) return ["integer", "string"];
  if (schema.items) return accepted(schema.items).map((type) => `list of ${type}`);
  return schema.enum?.map(code) ?? [schema.additionalProperties ? "map" : schema.type];
}

/** @param {Field} field */
function rowOf({ path, schema, isRequired }) {
  const type = [...accepted(schema), range(schema.minimum, schema.maximum), isRequired ? "required" : ""];
  return [code(path), type.filter(Boolean).join(", "), prose(schema.description ?? schema.items?.description ?? "")];
}

export function crdsPage() {
  const blocks = RESOURCES.flatMap(({ kind, shortNames = [], apiVersion, root }) => [
    `## ${kind}`,
    prose(root.description),
    [`API version: ${code(apiVersion)}.`, ...shortNames.map((name) => `Short name: ${code(name)}.`)].join(" "),
    ...["spec", "status"].flatMap((part) => [
      `### ${kind} ${part}`,
      table(["Field", "Type", "Description"], fieldsOf(root.properties[part]).map(rowOf)),
    ]),
  ]);
  const links = RESOURCES.map(({ kind }) => `[${kind}](#${kind.toLowerCase()})`).join(", ");
  return page("Custom resources", "crds/", [
    `This page lists the fields of ${links}. A required field is required only if its parent is set. ` +
      "[The CRDs](../../crds) also have the patterns of strings and the rules that span several fields.",
    ...blocks,
  ]);
}
