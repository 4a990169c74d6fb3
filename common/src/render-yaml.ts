import { loadYaml } from "../lazy/yaml.cjs";

/**
 * What `JSON.stringify` keeps of a value, as YAML. Strings are quoted and escaped so that YAML 1.1 reads them alike:
 * to it, `no` is a boolean and U+2028 ends a line.
 */
export function renderYaml(value: unknown): string {
  const text = loadYaml().stringify(JSON.parse(JSON.stringify(value)), {
    compat: "yaml-1.1",
    defaultKeyType: "PLAIN",
    defaultStringType: "QUOTE_DOUBLE",
    doubleQuotedAsJSON: true,
    lineWidth: 0,
  });
  return text.replace(
    /[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
