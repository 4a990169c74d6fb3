/** The form in which a policy holds a schema. */
import { canonicalJson } from "../canonical-json.js";
import { RheaError } from "../errors.js";
import { isRangeError } from "../thrown.js";
import { withBudget } from "./budget.js";
import { isObject } from "./json.js";
import { readJson } from "./read-json.js";
import { readYaml } from "./read-yaml.js";

/**
 * Marks the schema of a rule whose values are YAML. A store of level 14 refuses an unknown keyword, whereas it would
 * drop an unknown field of the rule and then misread the values.
 */
export const YAML_KEYWORD = "$rheaYaml";
/** Aliases could make a small file endless. */
const FILE_STEPS = 4_000_000;

/**
 * Returns JSON with sorted fields and exact numbers. Throws INVALID_ARGUMENT for a file that holds no object.
 *
 * @param schema the schema, or the text of a JSON or YAML file that has it
 */
export function storedSchema(schema: object | string, isYaml: boolean): string {
  const root = typeof schema === "string" ? readFile(schema.replace(/^\ufeff/, "")) : schema;
  return canonicalJson(isYaml ? { ...root, [YAML_KEYWORD]: true } : root);
}

function readFile(text: string): object {
  let value: unknown;
  try {
    ({ value } = withBudget(FILE_STEPS, { steps: 0 }, () => (/^\s*\{\s*["/]/.test(text) ? readJson : readYaml)(text)));
  } catch (cause) {
    const why = isRangeError(cause) ? "is too large: write it as JSON" : RheaError.from(cause).message;
    throw new RheaError("INVALID_ARGUMENT", `it ${why}`, { cause });
  }
  if (isObject(value)) return value;
  throw new RheaError("INVALID_ARGUMENT", "it must hold an object");
}
