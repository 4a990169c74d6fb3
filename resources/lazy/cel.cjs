// Loads @marcbachmann/cel-js on first use. Bundlers follow this `require`, but not one from `createRequire`.
exports.loadCel = () => require("@marcbachmann/cel-js");
