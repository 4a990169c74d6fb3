// Loads yaml on first use. Bundlers follow this `require`, but not one from `createRequire`.
exports.loadYaml = () => require("yaml");
