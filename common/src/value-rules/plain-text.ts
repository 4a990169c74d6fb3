/** Decides whether text that is not JSON, such as `EUR`, may be checked as a string. */
import type { Schema } from "@cfworker/json-schema";
import type { Json, JsonObject } from "./json.js";
import type { SchemaGraph } from "./schema-graph.js";

const OF_STRINGS = ["pattern", "format", "minLength", "maxLength", "contentEncoding", "contentMediaType"];
const OF_CONTAINERS = /^(?:required|\w*[pP]roperties|propertyNames|dependen\w+|\w*[iI]tems|contains)$/;

function asksForString(written: Readonly<JsonObject> | undefined): boolean {
  if (written === undefined) return false;
  if ("type" in written) return [written["type"]].flat().includes("string");
  const listed = [written["const"], ...((written["enum"] ?? []) as Json[])];
  return listed.some((value) => typeof value === "string") || OF_STRINGS.some((keyword) => keyword in written);
}

function asksForContainer(written: Readonly<JsonObject>): boolean {
  if ("type" in written) return [written["type"]].flat().some((type) => type === "object" || type === "array");
  return Object.keys(written).some((keyword) => OF_CONTAINERS.test(keyword));
}

/**
 * Keywords of objects and numbers do not apply to a string, so broken JSON would pass them. Text is therefore accepted
 * only if it matches a part of the schema that asks for a string.
 */
export class PlainText {
  readonly #graph: SchemaGraph;
  readonly #asking: Json[] = [];
  readonly #takesContainers: boolean = false;

  constructor(graph: SchemaGraph) {
    this.#graph = graph;
    const reached = new Set([graph.root]);
    for (const schema of reached) {
      const { written = {}, inPlace = [] } = graph.subschemas.get(schema) ?? {};
      const excluded = graph.subschemas.get(written["not"] ?? null)?.written;
      const onlyExcludes = !Object.keys(written).some((keyword) => /^(?:type|\w+imum|multipleOf)$/.test(keyword));
      if (asksForString(written) || (onlyExcludes && !asksForContainer(written) && asksForString(excluded)))
        this.#asking.push(schema);
      this.#takesContainers ||= asksForContainer(written);
      for (const [keyword, child] of inPlace) if (keyword !== "not") reached.add(child);
    }
  }

  /** False if the text can only have been meant as JSON. */
  mayBeMeant(text: string): boolean {
    return this.#asking.length > 0 && !(this.#takesContainers && /^\s*(?:[[{"]|\/[/*]|$)/.test(text));
  }

  isAskedFor(text: string): boolean {
    const { root, validator } = this.#graph;
    return this.#asking.some((schema) => schema === root || validator.validateAt(text, schema as Schema).valid);
  }
}
