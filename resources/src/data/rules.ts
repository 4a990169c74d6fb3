/** Turns `spec.values` into a policy's rules. Pure. `RuleChecker` checks their schemas, which takes time. */
import { RheaError, decodeText } from "@rhea/common";
import { MAX_SCHEMA_BYTES, keyPatternProblem, storedSchema } from "@rhea/common/value-rules";
import type { RheaDataSpec, SourceObject } from "../index.js";
import type { Rule } from "./policy.js";
import { refusal, type Refusal } from "./refusal.js";

/** For the files of all rules together, with their white space and comments. */
const MAX_FILE_LENGTH = 1 << 20;

/** A 64-bit integer, of which a manifest's reader has kept only the first digits. */
function hasRoundedInteger(json: unknown): boolean {
  if (typeof json === "number") return Math.abs(json) >= 2 ** 53 && Math.abs(json) <= 2 ** 64;
  return typeof json === "object" && json !== null && Object.values(json).some(hasRoundedInteger);
}

function fileIn(configMap: SourceObject | undefined, key: string): string | undefined {
  const { data, binaryData } = configMap ?? {};
  if (data && Object.hasOwn(data, key)) return data[key];
  // kubectl puts a file there that is not UTF-8.
  if (binaryData && Object.hasOwn(binaryData, key))
    return decodeText(Buffer.from(binaryData[key] ?? "", "base64"), key);
  return undefined;
}

/** @param configMaps one for each rule that has `schemaFrom`; undefined for a missing one */
export function rulesOf(
  { prefix, values = [] }: RheaDataSpec,
  configMaps: readonly (SourceObject | undefined)[],
): Rule[] | Refusal {
  const [rules, unread]: [Rule[], (SourceObject | undefined)[]] = [[], [...configMaps]];
  let [fileLength, bytes] = [0, 0];
  for (const { keys, schema = {}, schemaFrom, format } of values) {
    const invalid = (why: string) => refusal("InvalidPolicy", `rule ${JSON.stringify(keys)} ${why}`);
    const problem = keyPatternProblem(prefix, keys);
    if (problem !== undefined) return invalid(problem);
    if (hasRoundedInteger(schema))
      return invalid("has an integer beyond 2^53, which a manifest rounds: give its schema with schemaFrom");
    const ref = schemaFrom?.configMapKeyRef;
    const origin = ref ? `entry ${ref.key} of ConfigMap ${ref.name}` : "its schema";
    try {
      const source = ref ? fileIn(unread.shift(), ref.key) : schema;
      if (source === undefined) return refusal("SourceMissing", `${origin} is missing, so no key is changed`);
      if (typeof source === "string" && (fileLength += source.length) > MAX_FILE_LENGTH)
        return invalid(`makes the files of the schemas longer than ${MAX_FILE_LENGTH} characters together`);
      // An API server sorts the fields of a schema and a file does not, yet both must give the same policy.
      const stored = storedSchema(source, format === "YAML");
      if ((bytes += Buffer.byteLength(stored)) > MAX_SCHEMA_BYTES)
        return invalid(`brings the schemas to ${bytes} bytes, without white space; ${MAX_SCHEMA_BYTES} are allowed`);
      rules.push({ keys, schema: stored });
    } catch (error) {
      return invalid(`cannot use ${origin}: ${RheaError.from(error).message}`);
    }
  }
  return rules;
}
