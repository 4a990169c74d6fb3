/**
 * A RheaData's rules for values (docs/internals/rules.md). Stores enforce them, and appliers check declared and
 * existing keys by the same code.
 */
export { areBasicRules } from "./basic-rules.js";
export { keyPatternProblem } from "./key-pattern.js";
export { RuleCache } from "./rule-cache.js";
export { MAX_SCHEMA_BYTES, compileRules, type CheckCost, type ValueRules } from "./rules.js";
export { storedSchema } from "./stored-schema.js";
