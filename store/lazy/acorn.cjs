// Loads acorn on first use. Bundlers follow this `require`, but not one from `createRequire`.
exports.loadAcorn = () => require("acorn");
